"""The 22 queries of TPC-H in a second spelling, which follows the habits of data frame programs.

Joins begin at another table than in `tpch/frames.py`, and filters stand beside the table that they test. Rows that a
query needs twice are named once and used twice, or a window function takes the place of the subquery. No column is
dropped early, and no query is tuned for an engine.
"""

from collections.abc import Callable
from datetime import date
from types import ModuleType
from typing import Any

from queries.tpch.frames import Frame, Queries, Read


def questions_in(library: ModuleType) -> dict[str, Callable[[Read], Frame]]:
    """Returns the queries by name, given the module ``mrcore`` or ``polars``."""
    queries = ReusingQueries(library)
    return {f"q{number}": getattr(queries, f"q{number}") for number in range(1, 23)}


class ReusingQueries(Queries):
    """Each method has the answer of the method that it overrides."""

    def nations_of(self, read: Read, region: str) -> Frame:
        regions = read("region").filter(self.col("r_name") == region)
        return regions.join(read("nation"), left_on="r_regionkey", right_on="n_regionkey")

    def suppliers_of(self, read: Read, nation: str) -> Frame:
        nations = read("nation").filter(self.col("n_name") == nation)
        return nations.join(read("supplier"), left_on="n_nationkey", right_on="s_nationkey")

    def q1(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .with_columns(disc_price=self.revenue)
            .with_columns(charge=col("disc_price") * (1 + col("l_tax")))
            .filter(col("l_shipdate") <= date(1998, 9, 2))
            .group_by(["l_returnflag", "l_linestatus"])
            .agg(
                col("l_quantity", "l_extendedprice", "disc_price", "charge").sum().name.prefix("sum_"),
                col("l_quantity", "l_extendedprice", "l_discount").mean().name.prefix("avg_"),
                self.count,
            )
            .sort(["l_returnflag", "l_linestatus"])
        )

    def q2(self, read: Read) -> Frame:
        col = self.col
        offers = (
            read("partsupp")
            .join(read("supplier"), left_on="ps_suppkey", right_on="s_suppkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(read("region"), left_on="n_regionkey", right_on="r_regionkey")
            .filter(col("r_name") == "EUROPE")
        )
        cheapest = offers.group_by("ps_partkey").agg(min_cost=col("ps_supplycost").min())
        return (
            read("part")
            .filter(col("p_size") == 15, col("p_type").str.ends_with("BRASS"))
            .join(offers, left_on="p_partkey", right_on="ps_partkey")
            .join(cheapest, left_on=["p_partkey", "ps_supplycost"], right_on=["ps_partkey", "min_cost"])
            .select("s_acctbal", "s_name", "n_name", "p_partkey", "p_mfgr", "s_address", "s_phone", "s_comment")
            .sort("s_acctbal", "n_name", "s_name", "p_partkey", descending=[True, False, False, False])
            .head(100)
        )

    def q3(self, read: Read) -> Frame:
        col = self.col
        day = date(1995, 3, 15)
        return (
            read("lineitem")
            .filter(col("l_shipdate") > day)
            .with_columns(revenue=self.revenue)
            .join(read("orders").filter(col("o_orderdate") < day), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("customer").filter(col("c_mktsegment") == "BUILDING"), left_on="o_custkey", right_on="c_custkey")
            .group_by("l_orderkey", "o_orderdate", "o_shippriority")
            .agg(col("revenue").sum())
            .sort("revenue", "o_orderdate", descending=[True, False])
            .head(10)
        )

    def q4(self, read: Read) -> Frame:
        return (
            read("lineitem")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .filter(self.in_period("o_orderdate", date(1993, 7, 1), date(1993, 10, 1)))
            .filter(self.col("l_commitdate") < self.col("l_receiptdate"))
            .unique(subset=["o_orderpriority", "l_orderkey"])
            .group_by("o_orderpriority")
            .agg(order_count=self.count)
            .sort("o_orderpriority")
        )

    def q5(self, read: Read) -> Frame:
        col = self.col
        return (
            self.nations_of(read, "ASIA")
            .join(read("supplier"), left_on="n_nationkey", right_on="s_nationkey")
            .join(read("lineitem"), left_on="s_suppkey", right_on="l_suppkey")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .filter(col("o_orderdate").dt.year() == 1994)
            .join(read("customer"), left_on="o_custkey", right_on="c_custkey")
            .filter(col("c_nationkey") == col("n_nationkey"))
            .group_by("n_name")
            .agg(revenue=self.revenue.sum())
            .sort("revenue", descending=True)
        )

    def q6(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .with_columns(revenue=col("l_extendedprice") * col("l_discount"))
            .filter(col("l_shipdate").dt.year() == 1994)
            .filter((col("l_discount") >= 0.05) & (col("l_discount") <= 0.07))
            .filter(col("l_quantity") < 24)
            .select("revenue")
            .sum()
        )

    def q7(self, read: Read) -> Frame:
        col = self.col
        nations = read("nation").filter(col("n_name").is_in(["FRANCE", "GERMANY"]))
        suppliers = read("supplier").join(nations, left_on="s_nationkey", right_on="n_nationkey")
        customers = read("customer").join(nations, left_on="c_nationkey", right_on="n_nationkey")
        return (
            read("lineitem")
            .filter(col("l_shipdate").is_between(date(1995, 1, 1), date(1996, 12, 31)))
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(customers.rename({"n_name": "cust_nation"}), left_on="o_custkey", right_on="c_custkey")
            .join(suppliers.rename({"n_name": "supp_nation"}), left_on="l_suppkey", right_on="s_suppkey")
            .filter(col("supp_nation") != col("cust_nation"))
            .group_by("supp_nation", "cust_nation", l_year=col("l_shipdate").dt.year())
            .agg(revenue=self.revenue.sum())
            .sort("supp_nation", "cust_nation", "l_year")
        )

    def q8(self, read: Read) -> Frame:
        col = self.col
        america = self.nations_of(read, "AMERICA")
        customers = read("customer").join(america, left_on="c_nationkey", right_on="n_nationkey", how="semi")
        sales = (
            read("lineitem")
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .with_columns(o_year=col("o_orderdate").dt.year(), volume=self.revenue)
            .filter(col("o_year").is_in([1995, 1996]))
            .join(customers, left_on="o_custkey", right_on="c_custkey")
            .join(read("supplier"), left_on="l_suppkey", right_on="s_suppkey")
            .join(read("nation"), left_on="s_nationkey", right_on="n_nationkey")
            .join(read("part"), left_on="l_partkey", right_on="p_partkey")
            .filter(col("p_type") == "ECONOMY ANODIZED STEEL")
        )
        brazilian = sales.filter(col("n_name") == "BRAZIL").group_by("o_year").agg(brazilian=col("volume").sum())
        return (
            sales.group_by("o_year")
            .agg(total=col("volume").sum())
            .join(brazilian, on="o_year", how="left")
            .select("o_year", mkt_share=col("brazilian").fill_null(0) / col("total"))
            .sort("o_year")
        )

    def q9(self, read: Read) -> Frame:
        col = self.col
        suppliers = read("nation").join(read("supplier"), left_on="n_nationkey", right_on="s_nationkey")
        return (
            read("orders")
            .with_columns(o_year=col("o_orderdate").dt.year())
            .join(read("lineitem"), left_on="o_orderkey", right_on="l_orderkey")
            .join(read("partsupp"), left_on=["l_partkey", "l_suppkey"], right_on=["ps_partkey", "ps_suppkey"])
            .join(suppliers, left_on="l_suppkey", right_on="s_suppkey")
            .join(read("part").filter(col("p_name").str.contains("green")), left_on="l_partkey", right_on="p_partkey")
            .group_by("n_name", "o_year")
            .agg(sum_profit=(self.revenue - col("ps_supplycost") * col("l_quantity")).sum())
            .sort("n_name", "o_year", descending=[False, True])
        )

    def q10(self, read: Read) -> Frame:
        orders = read("orders").filter(self.in_period("o_orderdate", date(1993, 10, 1), date(1994, 1, 1)))
        return (
            read("lineitem")
            .filter(self.col("l_returnflag") == "R")
            .join(orders, left_on="l_orderkey", right_on="o_orderkey")
            .group_by("o_custkey")
            .agg(revenue=self.revenue.sum())
            .join(read("customer"), left_on="o_custkey", right_on="c_custkey")
            .join(read("nation"), left_on="c_nationkey", right_on="n_nationkey")
            .select("o_custkey", "c_name", "c_acctbal", "c_phone", "n_name", "c_address", "c_comment", "revenue")
            .sort("revenue", descending=True)
            .head(20)
        )

    def q11(self, read: Read) -> Frame:
        col = self.col
        return (
            self.suppliers_of(read, "GERMANY")
            .join(read("partsupp"), left_on="s_suppkey", right_on="ps_suppkey")
            .group_by("ps_partkey")
            .agg(value=(col("ps_supplycost") * col("ps_availqty")).sum())
            .filter(col("value") > col("value").sum() * 0.0001)
            .sort("value", descending=True)
        )

    def q12(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .filter((col("l_shipmode") == "MAIL") | (col("l_shipmode") == "SHIP"))
            .filter(col("l_commitdate").is_between(col("l_shipdate"), col("l_receiptdate"), closed="none"))
            .filter(col("l_receiptdate").dt.year() == 1994)
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey", how="left")
            .with_columns(is_high=col("o_orderpriority").is_in(["1-URGENT", "2-HIGH"]))
            .group_by("l_shipmode")
            .agg(high_line_count=col("is_high").sum(), low_line_count=(~col("is_high")).sum())
            .sort("l_shipmode")
        )

    def q13(self, read: Read) -> Frame:
        col = self.col
        ordinary = read("orders").filter(~col("o_comment").str.contains("special.*requests"))
        counts = ordinary.group_by("o_custkey").agg(c_count=self.count)
        return (
            read("customer")
            .join(counts, left_on="c_custkey", right_on="o_custkey", how="left")
            .group_by(col("c_count").fill_null(0))
            .agg(custdist=self.count)
            .sort("custdist", "c_count", descending=True)
        )

    def q14(self, read: Read) -> Frame:
        col = self.col
        shipped = read("lineitem").filter(self.in_period("l_shipdate", date(1995, 9, 1), date(1995, 10, 1)))
        sales = read("part").join(shipped, left_on="p_partkey", right_on="l_partkey")
        return (
            sales.filter(col("p_type").str.starts_with("PROMO"))
            .select(promoted=self.revenue.sum())
            .join(sales.select(total=self.revenue.sum()), how="cross")
            .select(promo_revenue=100.0 * col("promoted") / col("total"))
        )

    def q15(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .filter(self.in_period("l_shipdate", date(1996, 1, 1), date(1996, 4, 1)))
            .group_by("l_suppkey")
            .agg(total_revenue=self.revenue.sum())
            .join(read("supplier"), left_on="l_suppkey", right_on="s_suppkey")
            .filter(col("total_revenue") == col("total_revenue").max())
            .select("l_suppkey", "s_name", "s_address", "s_phone", "total_revenue")
            .sort("l_suppkey")
        )

    def q16(self, read: Read) -> Frame:
        col = self.col
        criticized = read("supplier").filter(col("s_comment").str.contains("Customer.*Complaints"))
        return (
            read("part")
            .filter(col("p_brand") != "Brand#45", ~col("p_type").str.starts_with("MEDIUM POLISHED"))
            .filter(col("p_size").is_in([49, 14, 23, 45, 19, 3, 36, 9]))
            .join(read("partsupp"), left_on="p_partkey", right_on="ps_partkey")
            .join(criticized, left_on="ps_suppkey", right_on="s_suppkey", how="left")
            .filter(col("s_name").is_null())
            .select("p_brand", "p_type", "p_size", "ps_suppkey")
            .unique()
            .group_by("p_brand", "p_type", "p_size")
            .agg(supplier_cnt=self.count)
            .sort("supplier_cnt", "p_brand", "p_type", "p_size", descending=[True, False, False, False])
        )

    def q17(self, read: Read) -> Frame:
        col = self.col
        return (
            read("part")
            .filter(col("p_brand") == "Brand#23", col("p_container") == "MED BOX")
            .join(read("lineitem"), left_on="p_partkey", right_on="l_partkey")
            .filter(col("l_quantity") < 0.2 * col("l_quantity").mean().over("p_partkey"))
            .select(avg_yearly=col("l_extendedprice").sum() / 7.0)
        )

    def q18(self, read: Read) -> Frame:
        col = self.col
        return (
            read("lineitem")
            .group_by("l_orderkey")
            .agg(quantity=col("l_quantity").sum())
            .filter(col("quantity") > 300)
            .join(read("orders"), left_on="l_orderkey", right_on="o_orderkey")
            .join(read("customer"), left_on="o_custkey", right_on="c_custkey")
            .select("c_name", "o_custkey", "l_orderkey", "o_orderdate", "o_totalprice", "quantity")
            .sort("o_totalprice", "o_orderdate", descending=[True, False])
            .head(100)
        )

    def q19(self, read: Read) -> Frame:
        col = self.col

        def is_deal(brand: str, containers: list[str], quantity_min: int, size_max: int) -> Any:
            is_part = (col("p_brand") == brand) & col("p_container").is_in(containers) & (col("p_size") <= size_max)
            return is_part & (col("l_quantity") >= quantity_min) & (col("l_quantity") <= quantity_min + 10)

        by_air = read("lineitem").filter(col("l_shipmode").is_in(["AIR", "AIR REG"]))
        return (
            read("part")
            .filter(col("p_size") >= 1)
            .join(by_air, left_on="p_partkey", right_on="l_partkey")
            .filter(col("l_shipinstruct") == "DELIVER IN PERSON")
            .with_columns(
                small=is_deal("Brand#12", ["SM CASE", "SM BOX", "SM PACK", "SM PKG"], 1, 5),
                medium=is_deal("Brand#23", ["MED BAG", "MED BOX", "MED PKG", "MED PACK"], 10, 10),
                large=is_deal("Brand#34", ["LG CASE", "LG BOX", "LG PACK", "LG PKG"], 20, 15),
            )
            .filter(col("small") | col("medium") | col("large"))
            .select(revenue=self.revenue.sum())
        )

    def q20(self, read: Read) -> Frame:
        col = self.col
        shipped = (
            read("lineitem")
            .filter(self.in_period("l_shipdate", date(1994, 1, 1), date(1995, 1, 1)))
            .group_by("l_partkey", "l_suppkey")
            .agg(half=col("l_quantity").sum() * 0.5)
        )
        return (
            read("part")
            .filter(col("p_name").str.starts_with("forest"))
            .join(read("partsupp"), left_on="p_partkey", right_on="ps_partkey")
            .join(shipped, left_on=["p_partkey", "ps_suppkey"], right_on=["l_partkey", "l_suppkey"])
            .filter(col("ps_availqty") > col("half"))
            .select("ps_suppkey")
            .unique()
            .join(self.suppliers_of(read, "CANADA"), left_on="ps_suppkey", right_on="s_suppkey")
            .select("s_name", "s_address")
            .sort("s_name")
        )

    def q21(self, read: Read) -> Frame:
        col = self.col
        lines = read("lineitem")
        late = lines.filter(col("l_receiptdate") > col("l_commitdate"))
        suppliers = col("l_suppkey").n_unique()
        with_several = lines.group_by("l_orderkey").agg(suppliers=suppliers).filter(col("suppliers") > 1)
        with_one_late = late.group_by("l_orderkey").agg(suppliers=suppliers).filter(col("suppliers") == 1)
        return (
            late.join(with_several, on="l_orderkey", how="semi")
            .join(with_one_late, on="l_orderkey", how="semi")
            .join(read("orders").filter(col("o_orderstatus") == "F"), left_on="l_orderkey", right_on="o_orderkey")
            .join(self.suppliers_of(read, "SAUDI ARABIA"), left_on="l_suppkey", right_on="s_suppkey")
            .group_by("s_name")
            .agg(numwait=self.count)
            .sort("numwait", "s_name", descending=[True, False])
            .head(100)
        )

    def q22(self, read: Read) -> Frame:
        col = self.col
        customers = (
            read("customer")
            .with_columns(cntrycode=col("c_phone").str.slice(0, 2))
            .filter(col("cntrycode").is_in(["13", "31", "23", "29", "30", "18", "17"]))
        )
        usual = customers.filter(col("c_acctbal") > 0).select(avg_acctbal=col("c_acctbal").mean())
        buyers = read("orders").select("o_custkey").unique()
        return (
            customers.join(buyers, left_on="c_custkey", right_on="o_custkey", how="anti")
            .join(usual, how="cross")
            .filter(col("c_acctbal") > col("avg_acctbal"))
            .group_by("cntrycode")
            .agg(numcust=self.count, totacctbal=col("c_acctbal").sum())
            .sort("cntrycode")
        )
