"""The 22 queries of TPC-H for data frames, with the parameters that the specification validates.

mrcore and Polars run this one text. It leaves all optimizing to the engine: tables are joined in the order of the FROM
clause as far as their keys allow, filters come afterwards, and no column is dropped early. A correlated subquery is an
aggregation by the columns that correlate it, and a join.
"""

from collections.abc import Callable
from datetime import date
from types import ModuleType
from typing import Any

Frame = Any  # a mrcore.Dataset or a polars.LazyFrame
Read = Callable[[str], Frame]  # takes the name of a table


def questions_in(library: ModuleType) -> dict[str, Callable[[Read], Frame]]:
    """Returns the queries by name, given the module ``mrcore`` or ``polars``."""
    queries = Queries(library)
    return {f"q{number}": getattr(queries, f"q{number}") for number in range(1, 23)}


class Queries:
    """Each method is a query. Columns that say which row it is come first, so that answers can be compared."""

    def __init__(self, library: ModuleType) -> None:
        self.col = library.col
        self.when = library.when
        self.count = library.len()
        self.revenue = self.col("l_extendedprice") * (1 - self.col("l_discount"))

    def in_period(self, column: str, since: date, until: date) -> Any:
        return (self.col(column) >= since) & (self.col(column) < until)

    def q1(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .filter(col("l_shipdate") <= date(1998, 9, 2))
            .group_by("l_returnflag", "l_linestatus")
            .agg(
                sum_qty=col("l_quantity").sum(),
                sum_base_price=col("l_extendedprice").sum(),
                sum_disc_price=self.revenue.sum(),
                sum_charge=(self.revenue * (1 + col("l_tax"))).sum(),
                avg_qty=col("l_quantity").mean(),
                avg_price=col("l_extendedprice").mean(),
                avg_disc=col("l_discount").mean(),
                count_order=self.count,
            )
            .sort("l_returnflag", "l_linestatus")
        )

    def q2(self, read: Read) -> Frame:
        col = self.col
        cheapest = (
            read("partsupp")
            .join(read("supplier"), left_on="ps_suppkey", right_on="s_suppkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(read("region"), left_on="n_regionkey", right_on="r_regionkey")
            .filter(col("r_name") == "EUROPE")
            .group_by("ps_partkey")
            .agg(min_cost=col("ps_supplycost").min())
        )
        return (
            read("part")
            .join(read("partsupp"), left_on="p_partkey", right_on="ps_partkey")
            .join(read("supplier"), left_on="ps_suppkey", right_on="s_suppkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(read("region"), left_on="n_regionkey", right_on="r_regionkey")
            .join(cheapest, left_on="p_partkey", right_on="ps_partkey")
            .filter(
                col("p_size") == 15,
                col("p_type").str.ends_with("BRASS"),
                col("r_name") == "EUROPE",
                col("ps_supplycost") == col("min_cost"),
            )
            .select("s_acctbal", "s_name", "n_name", "p_partkey", "p_mfgr", "s_address", "s_phone", "s_comment")
            .sort("s_acctbal", "n_name", "s_name", "p_partkey", descending=[True, False, False, False])
            .head(100)
        )

    def q3(self, read: Read) -> Frame:
        col = self.col
        return (
            read("customer")
            .join(read("orders"), left_on="c_custkey", right_on="o_custkey")
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .filter(
                col("c_mktsegment") == "BUILDING",
                col("o_orderdate") < date(1995, 3, 15),
                col("l_shipdate") > date(1995, 3, 15),
            )
            .group_by("o_orderkey", "o_orderdate", "o_shippriority")
            .agg(revenue=self.revenue.sum())
            .sort("revenue", "o_orderdate", descending=[True, False])
            .head(10)
        )

    def q4(self, read: Read) -> Frame:
        late = read("lineitem").filter(self.col("l_commitdate") < self.col("l_receiptdate"))
        return (
            read("orders")
            .join(late, left_on="o_orderkey", right_on="l_orderkey", how="semi")
            .filter(self.in_period("o_orderdate", date(1993, 7, 1), date(1993, 10, 1)))
            .group_by("o_orderpriority")
            .agg(order_count=self.count)
            .sort("o_orderpriority")
        )

    def q5(self, read: Read) -> Frame:
        return (
            read("customer")
            .join(read("orders"), left_on="c_custkey", right_on="o_custkey")
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .join(read("supplier"), left_on=["l_suppkey", "c_nationkey"], right_on=["s_suppkey", "s_nationkey"])
            .join(read("nation"), left_on="c_nationkey", right_on="n_nationkey")
            .join(read("region"), left_on="n_regionkey", right_on="r_regionkey")
            .filter(self.col("r_name") == "ASIA", self.in_period("o_orderdate", date(1994, 1, 1), date(1995, 1, 1)))
            .group_by("n_name")
            .agg(revenue=self.revenue.sum())
            .sort("revenue", descending=True)
        )

    def q6(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .filter(
                self.in_period("l_shipdate", date(1994, 1, 1), date(1995, 1, 1)),
                col("l_discount").is_between(0.05, 0.07),
                col("l_quantity") < 24,
            )
            .select(revenue=(col("l_extendedprice") * col("l_discount")).sum())
        )

    def q7(self, read: Read) -> Frame:
        col = self.col
        supplier_nations = read("nation").rename({"n_name": "supp_nation"})
        customer_nations = read("nation").rename({"n_name": "cust_nation"})
        return (
            read("supplier")
            .join(read("lineitem"), left_on="s_suppkey", right_on="l_suppkey")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("customer"), left_on="o_custkey", right_on="c_custkey")
            .join(supplier_nations, left_on="s_nationkey", right_on="n_nationkey")
            .join(customer_nations, left_on="c_nationkey", right_on="n_nationkey")
            .filter(
                ((col("supp_nation") == "FRANCE") & (col("cust_nation") == "GERMANY"))
                | ((col("supp_nation") == "GERMANY") & (col("cust_nation") == "FRANCE")),
                col("l_shipdate").is_between(date(1995, 1, 1), date(1996, 12, 31)),
            )
            .with_columns(l_year=col("l_shipdate").dt.year(), volume=self.revenue)
            .group_by("supp_nation", "cust_nation", "l_year")
            .agg(revenue=col("volume").sum())
            .sort("supp_nation", "cust_nation", "l_year")
        )

    def q8(self, read: Read) -> Frame:
        col = self.col
        supplier_nations = read("nation").rename({"n_name": "nation"})
        brazilian = self.when(col("nation") == "BRAZIL").then(col("volume")).otherwise(0)
        return (
            read("part")
            .join(read("lineitem"), left_on="p_partkey", right_on="l_partkey")
            .join(read("supplier"), left_on="l_suppkey", right_on="s_suppkey")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("customer"), left_on="o_custkey", right_on="c_custkey")
            .join(read("nation"), left_on="c_nationkey", right_on="n_nationkey")
            .join(supplier_nations, left_on="s_nationkey", right_on="n_nationkey")
            .join(read("region"), left_on="n_regionkey", right_on="r_regionkey")
            .filter(
                col("r_name") == "AMERICA",
                col("o_orderdate").is_between(date(1995, 1, 1), date(1996, 12, 31)),
                col("p_type") == "ECONOMY ANODIZED STEEL",
            )
            .with_columns(o_year=col("o_orderdate").dt.year(), volume=self.revenue)
            .group_by("o_year")
            .agg(mkt_share=brazilian.sum() / col("volume").sum())
            .sort("o_year")
        )

    def q9(self, read: Read) -> Frame:
        col = self.col
        amount = self.revenue - col("ps_supplycost") * col("l_quantity")
        return (
            read("part")
            .join(read("lineitem"), left_on="p_partkey", right_on="l_partkey")
            .join(read("supplier"), left_on="l_suppkey", right_on="s_suppkey")
            .join(read("partsupp"), left_on=["p_partkey", "l_suppkey"], right_on=["ps_partkey", "ps_suppkey"])
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .filter(col("p_name").str.contains("green"))
            .with_columns(o_year=col("o_orderdate").dt.year(), amount=amount)
            .group_by("n_name", "o_year")
            .agg(sum_profit=col("amount").sum())
            .sort("n_name", "o_year", descending=[False, True])
        )

    def q10(self, read: Read) -> Frame:
        return (
            read("customer")
            .join(read("orders"), left_on="c_custkey", right_on="o_custkey")
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .join(read("nation"), left_on="c_nationkey", right_on="n_nationkey")
            .filter(self.in_period("o_orderdate", date(1993, 10, 1), date(1994, 1, 1)), self.col("l_returnflag") == "R")
            .group_by("c_custkey", "c_name", "c_acctbal", "c_phone", "n_name", "c_address", "c_comment")
            .agg(revenue=self.revenue.sum())
            .sort("revenue", descending=True)
            .head(20)
        )

    def q11(self, read: Read) -> Frame:
        col = self.col
        value = col("ps_supplycost") * col("ps_availqty")
        german = (
            read("partsupp")
            .join(read("supplier"), left_on="ps_suppkey", right_on="s_suppkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .filter(col("n_name") == "GERMANY")
        )
        return (
            german.group_by("ps_partkey")
            .agg(value=value.sum())
            .join(german.select(threshold=value.sum() * 0.0001), how="cross")
            .filter(col("value") > col("threshold"))
            .select("ps_partkey", "value")
            .sort("value", descending=True)
        )

    def q12(self, read: Read) -> Frame:
        col = self.col
        is_high = col("o_orderpriority").is_in(["1-URGENT", "2-HIGH"])
        return (
            read("orders")
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .filter(
                col("l_shipmode").is_in(["MAIL", "SHIP"]),
                col("l_commitdate") < col("l_receiptdate"),
                col("l_shipdate") < col("l_commitdate"),
                self.in_period("l_receiptdate", date(1994, 1, 1), date(1995, 1, 1)),
            )
            .group_by("l_shipmode")
            .agg(
                high_line_count=self.when(is_high).then(1).otherwise(0).sum(),
                low_line_count=self.when(~is_high).then(1).otherwise(0).sum(),
            )
            .sort("l_shipmode")
        )

    def q13(self, read: Read) -> Frame:
        col = self.col
        ordinary = read("orders").filter(~col("o_comment").str.contains("special.*requests"))
        return (
            read("customer")
            .join(ordinary, left_on="c_custkey", right_on="o_custkey", how="left")
            .group_by("c_custkey")
            .agg(c_count=col("o_orderkey").count())
            .group_by("c_count")
            .agg(custdist=self.count)
            .sort("custdist", "c_count", descending=True)
        )

    def q14(self, read: Read) -> Frame:
        promoted = self.when(self.col("p_type").str.starts_with("PROMO")).then(self.revenue).otherwise(0)
        return (
            read("lineitem")
            .join(read("part"), left_on="l_partkey", right_on="p_partkey")
            .filter(self.in_period("l_shipdate", date(1995, 9, 1), date(1995, 10, 1)))
            .select(promo_revenue=100.0 * promoted.sum() / self.revenue.sum())
        )

    def q15(self, read: Read) -> Frame:
        col = self.col
        revenues = (
            read("lineitem")
            .filter(self.in_period("l_shipdate", date(1996, 1, 1), date(1996, 4, 1)))
            .group_by("l_suppkey")
            .agg(total_revenue=self.revenue.sum())
        )
        return (
            read("supplier")
            .join(revenues, left_on="s_suppkey", right_on="l_suppkey")
            .join(revenues.select(max_revenue=col("total_revenue").max()), how="cross")
            .filter(col("total_revenue") == col("max_revenue"))
            .select("s_suppkey", "s_name", "s_address", "s_phone", "total_revenue")
            .sort("s_suppkey")
        )

    def q16(self, read: Read) -> Frame:
        col = self.col
        criticized = read("supplier").filter(col("s_comment").str.contains("Customer.*Complaints"))
        return (
            read("partsupp")
            .join(read("part"), left_on="ps_partkey", right_on="p_partkey")
            .join(criticized, left_on="ps_suppkey", right_on="s_suppkey", how="anti")
            .filter(
                col("p_brand") != "Brand#45",
                ~col("p_type").str.starts_with("MEDIUM POLISHED"),
                col("p_size").is_in([49, 14, 23, 45, 19, 3, 36, 9]),
            )
            .group_by("p_brand", "p_type", "p_size")
            .agg(supplier_cnt=col("ps_suppkey").n_unique())
            .sort("supplier_cnt", "p_brand", "p_type", "p_size", descending=[True, False, False, False])
        )

    def q17(self, read: Read) -> Frame:
        col = self.col
        usual = read("lineitem").group_by("l_partkey").agg(avg_quantity=col("l_quantity").mean())
        return (
            read("lineitem")
            .join(read("part"), left_on="l_partkey", right_on="p_partkey")
            .join(usual, on="l_partkey")
            .filter(
                col("p_brand") == "Brand#23",
                col("p_container") == "MED BOX",
                col("l_quantity") < 0.2 * col("avg_quantity"),
            )
            .select(avg_yearly=col("l_extendedprice").sum() / 7.0)
        )

    def q18(self, read: Read) -> Frame:
        col = self.col
        quantities = read("lineitem").group_by("l_orderkey").agg(quantity=col("l_quantity").sum())
        return (
            read("customer")
            .join(read("orders"), left_on="c_custkey", right_on="o_custkey")
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .join(quantities.filter(col("quantity") > 300), left_on="o_orderkey", right_on="l_orderkey", how="semi")
            .group_by("c_name", "c_custkey", "o_orderkey", "o_orderdate", "o_totalprice")
            .agg(quantity=col("l_quantity").sum())
            .sort("o_totalprice", "o_orderdate", descending=[True, False])
            .head(100)
        )

    def q19(self, read: Read) -> Frame:
        col = self.col

        def is_deal(brand: str, containers: list[str], quantity_min: int, size_max: int) -> Any:
            return (
                (col("p_brand") == brand)
                & col("p_container").is_in(containers)
                & col("l_quantity").is_between(quantity_min, quantity_min + 10)
                & col("p_size").is_between(1, size_max)
                & col("l_shipmode").is_in(["AIR", "AIR REG"])
                & (col("l_shipinstruct") == "DELIVER IN PERSON")
            )

        return (
            read("lineitem")
            .join(read("part"), left_on="l_partkey", right_on="p_partkey")
            .filter(
                is_deal("Brand#12", ["SM CASE", "SM BOX", "SM PACK", "SM PKG"], 1, 5)
                | is_deal("Brand#23", ["MED BAG", "MED BOX", "MED PKG", "MED PACK"], 10, 10)
                | is_deal("Brand#34", ["LG CASE", "LG BOX", "LG PACK", "LG PKG"], 20, 15)
            )
            .select(revenue=self.revenue.sum())
        )

    def q20(self, read: Read) -> Frame:
        col = self.col
        forest = read("part").filter(col("p_name").str.starts_with("forest"))
        shipped = (
            read("lineitem")
            .filter(self.in_period("l_shipdate", date(1994, 1, 1), date(1995, 1, 1)))
            .group_by("l_partkey", "l_suppkey")
            .agg(quantity=col("l_quantity").sum())
        )
        excess = (
            read("partsupp")
            .join(forest, left_on="ps_partkey", right_on="p_partkey", how="semi")
            .join(shipped, left_on=["ps_partkey", "ps_suppkey"], right_on=["l_partkey", "l_suppkey"])
            .filter(col("ps_availqty") > 0.5 * col("quantity"))
        )
        return (
            read("supplier")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(excess, left_on="s_suppkey", right_on="ps_suppkey", how="semi")
            .filter(col("n_name") == "CANADA")
            .select("s_name", "s_address")
            .sort("s_name")
        )

    def q21(self, read: Read) -> Frame:
        col = self.col
        is_late = col("l_receiptdate") > col("l_commitdate")
        suppliers = read("lineitem").group_by("l_orderkey").agg(suppliers=col("l_suppkey").n_unique())
        late = read("lineitem").filter(is_late).group_by("l_orderkey").agg(late_suppliers=col("l_suppkey").n_unique())
        return (
            read("supplier")
            .join(read("lineitem"), left_on="s_suppkey", right_on="l_suppkey")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(suppliers, on="l_orderkey")
            .join(late, on="l_orderkey")
            .filter(
                col("o_orderstatus") == "F",
                is_late,
                col("suppliers") > 1,
                col("late_suppliers") == 1,
                col("n_name") == "SAUDI ARABIA",
            )
            .group_by("s_name")
            .agg(numwait=self.count)
            .sort("numwait", "s_name", descending=[True, False])
            .head(100)
        )

    def q22(self, read: Read) -> Frame:
        col = self.col
        customers = read("customer").with_columns(cntrycode=col("c_phone").str.slice(0, 2))
        is_chosen = col("cntrycode").is_in(["13", "31", "23", "29", "30", "18", "17"])
        usual = customers.filter(col("c_acctbal") > 0, is_chosen).select(avg_acctbal=col("c_acctbal").mean())
        return (
            customers.join(usual, how="cross")
            .join(read("orders"), left_on="c_custkey", right_on="o_custkey", how="anti")
            .filter(is_chosen, col("c_acctbal") > col("avg_acctbal"))
            .group_by("cntrycode")
            .agg(numcust=self.count, totacctbal=col("c_acctbal").sum())
            .sort("cntrycode")
        )
