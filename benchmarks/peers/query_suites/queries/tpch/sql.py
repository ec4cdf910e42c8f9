"""The 22 queries of TPC-H in SQL, as DuckDB takes them, with the parameters that the specification validates.

Columns that say which row it is come first, so that answers can be compared.
"""

REVENUE = "l_extendedprice * (1 - l_discount)"
COUNTRY_CODES = "('13', '31', '23', '29', '30', '18', '17')"
BY_AIR = "l_shipmode in ('AIR', 'AIR REG') and l_shipinstruct = 'DELIVER IN PERSON'"

QUESTIONS = {
    "q1": f"""
        select l_returnflag, l_linestatus, sum(l_quantity), sum(l_extendedprice), sum({REVENUE}),
            sum({REVENUE} * (1 + l_tax)), avg(l_quantity), avg(l_extendedprice), avg(l_discount), count(*)
        from lineitem where l_shipdate <= date '1998-09-02' group by all order by 1, 2""",
    "q2": """
        select s_acctbal, s_name, n_name, p_partkey, p_mfgr, s_address, s_phone, s_comment
        from part join partsupp on p_partkey = ps_partkey join supplier on ps_suppkey = s_suppkey
            join nation on s_nationkey = n_nationkey join region on n_regionkey = r_regionkey
        where p_size = 15 and p_type like '%BRASS' and r_name = 'EUROPE' and ps_supplycost = (
            select min(ps_supplycost)
            from partsupp join supplier on ps_suppkey = s_suppkey join nation on s_nationkey = n_nationkey
                join region on n_regionkey = r_regionkey
            where ps_partkey = p_partkey and r_name = 'EUROPE')
        order by s_acctbal desc, n_name, s_name, p_partkey limit 100""",
    "q3": f"""
        select l_orderkey, o_orderdate, o_shippriority, sum({REVENUE}) as revenue
        from customer join orders on c_custkey = o_custkey join lineitem on l_orderkey = o_orderkey
        where c_mktsegment = 'BUILDING' and o_orderdate < date '1995-03-15' and l_shipdate > date '1995-03-15'
        group by all order by revenue desc, o_orderdate limit 10""",
    "q4": """
        select o_orderpriority, count(*) from orders
        where o_orderdate >= date '1993-07-01' and o_orderdate < date '1993-10-01'
            and exists (from lineitem where l_orderkey = o_orderkey and l_commitdate < l_receiptdate)
        group by all order by 1""",
    "q5": f"""
        select n_name, sum({REVENUE})
        from customer join orders on c_custkey = o_custkey join lineitem on l_orderkey = o_orderkey
            join supplier on l_suppkey = s_suppkey and c_nationkey = s_nationkey
            join nation on s_nationkey = n_nationkey join region on n_regionkey = r_regionkey
        where r_name = 'ASIA' and o_orderdate >= date '1994-01-01' and o_orderdate < date '1995-01-01'
        group by all order by 2 desc""",
    "q6": """
        select sum(l_extendedprice * l_discount) from lineitem
        where l_shipdate >= date '1994-01-01' and l_shipdate < date '1995-01-01'
            and l_discount between 0.05 and 0.07 and l_quantity < 24""",
    "q7": f"""
        select seller.n_name, buyer.n_name, year(l_shipdate), sum({REVENUE})
        from supplier join lineitem on s_suppkey = l_suppkey join orders on l_orderkey = o_orderkey
            join customer on o_custkey = c_custkey join nation seller on s_nationkey = seller.n_nationkey
            join nation buyer on c_nationkey = buyer.n_nationkey
        where ((seller.n_name = 'FRANCE' and buyer.n_name = 'GERMANY')
                or (seller.n_name = 'GERMANY' and buyer.n_name = 'FRANCE'))
            and l_shipdate between date '1995-01-01' and date '1996-12-31'
        group by all order by 1, 2, 3""",
    "q8": f"""
        select year(o_orderdate), sum(case when seller.n_name = 'BRAZIL' then {REVENUE} else 0 end) / sum({REVENUE})
        from part join lineitem on p_partkey = l_partkey join supplier on l_suppkey = s_suppkey
            join orders on l_orderkey = o_orderkey join customer on o_custkey = c_custkey
            join nation buyer on c_nationkey = buyer.n_nationkey join nation seller on s_nationkey = seller.n_nationkey
            join region on buyer.n_regionkey = r_regionkey
        where r_name = 'AMERICA' and o_orderdate between date '1995-01-01' and date '1996-12-31'
            and p_type = 'ECONOMY ANODIZED STEEL'
        group by all order by 1""",
    "q9": f"""
        select n_name, year(o_orderdate), sum({REVENUE} - ps_supplycost * l_quantity)
        from part join lineitem on p_partkey = l_partkey join supplier on l_suppkey = s_suppkey
            join partsupp on l_partkey = ps_partkey and l_suppkey = ps_suppkey join orders on l_orderkey = o_orderkey
            join nation on s_nationkey = n_nationkey
        where p_name like '%green%'
        group by all order by 1, 2 desc""",
    "q10": f"""
        select c_custkey, c_name, c_acctbal, c_phone, n_name, c_address, c_comment, sum({REVENUE}) as revenue
        from customer join orders on c_custkey = o_custkey join lineitem on l_orderkey = o_orderkey
            join nation on c_nationkey = n_nationkey
        where o_orderdate >= date '1993-10-01' and o_orderdate < date '1994-01-01' and l_returnflag = 'R'
        group by all order by revenue desc limit 20""",
    "q11": """
        with german as (
            select ps_partkey, ps_supplycost * ps_availqty as worth
            from partsupp join supplier on ps_suppkey = s_suppkey join nation on s_nationkey = n_nationkey
            where n_name = 'GERMANY')
        select ps_partkey, sum(worth) from german
        group by all having sum(worth) > (select sum(worth) * 0.0001 from german) order by 2 desc""",
    "q12": """
        select l_shipmode, count(*) filter (o_orderpriority in ('1-URGENT', '2-HIGH')),
            count(*) filter (o_orderpriority not in ('1-URGENT', '2-HIGH'))
        from orders join lineitem on o_orderkey = l_orderkey
        where l_shipmode in ('MAIL', 'SHIP') and l_commitdate < l_receiptdate and l_shipdate < l_commitdate
            and l_receiptdate >= date '1994-01-01' and l_receiptdate < date '1995-01-01'
        group by all order by 1""",
    "q13": """
        select orders, count(*) from (
            select c_custkey, count(o_orderkey) as orders
            from customer left join orders on c_custkey = o_custkey and o_comment not like '%special%requests%'
            group by c_custkey)
        group by all order by 2 desc, 1 desc""",
    "q14": f"""
        select 100.0 * sum(case when p_type like 'PROMO%' then {REVENUE} else 0 end) / sum({REVENUE})
        from lineitem join part on l_partkey = p_partkey
        where l_shipdate >= date '1995-09-01' and l_shipdate < date '1995-10-01'""",
    "q15": f"""
        with revenues as (
            select l_suppkey, sum({REVENUE}) as total from lineitem
            where l_shipdate >= date '1996-01-01' and l_shipdate < date '1996-04-01' group by all)
        select s_suppkey, s_name, s_address, s_phone, total from supplier join revenues on s_suppkey = l_suppkey
        where total = (select max(total) from revenues) order by 1""",
    "q16": """
        select p_brand, p_type, p_size, count(distinct ps_suppkey) from partsupp join part on ps_partkey = p_partkey
        where p_brand <> 'Brand#45' and p_type not like 'MEDIUM POLISHED%' and p_size in (49, 14, 23, 45, 19, 3, 36, 9)
            and ps_suppkey not in (select s_suppkey from supplier where s_comment like '%Customer%Complaints%')
        group by all order by 4 desc, 1, 2, 3""",
    "q17": """
        select sum(l_extendedprice) / 7.0 from lineitem join part on l_partkey = p_partkey
        where p_brand = 'Brand#23' and p_container = 'MED BOX'
            and l_quantity < (select 0.2 * avg(l_quantity) from lineitem where l_partkey = p_partkey)""",
    "q18": """
        select c_name, c_custkey, o_orderkey, o_orderdate, o_totalprice, sum(l_quantity)
        from customer join orders on c_custkey = o_custkey join lineitem on o_orderkey = l_orderkey
        where o_orderkey in (select l_orderkey from lineitem group by l_orderkey having sum(l_quantity) > 300)
        group by all order by o_totalprice desc, o_orderdate limit 100""",
    "q19": f"""
        select sum({REVENUE}) from lineitem join part on l_partkey = p_partkey
        where (p_brand = 'Brand#12' and p_container in ('SM CASE', 'SM BOX', 'SM PACK', 'SM PKG')
                and l_quantity between 1 and 11 and p_size between 1 and 5 and {BY_AIR})
            or (p_brand = 'Brand#23' and p_container in ('MED BAG', 'MED BOX', 'MED PKG', 'MED PACK')
                and l_quantity between 10 and 20 and p_size between 1 and 10 and {BY_AIR})
            or (p_brand = 'Brand#34' and p_container in ('LG CASE', 'LG BOX', 'LG PACK', 'LG PKG')
                and l_quantity between 20 and 30 and p_size between 1 and 15 and {BY_AIR})""",
    "q20": """
        select s_name, s_address from supplier join nation on s_nationkey = n_nationkey
        where n_name = 'CANADA' and s_suppkey in (
            select ps_suppkey from partsupp
            where ps_partkey in (select p_partkey from part where p_name like 'forest%') and ps_availqty > (
                select 0.5 * sum(l_quantity) from lineitem
                where l_partkey = ps_partkey and l_suppkey = ps_suppkey
                    and l_shipdate >= date '1994-01-01' and l_shipdate < date '1995-01-01'))
        order by 1""",
    "q21": """
        select s_name, count(*)
        from supplier join lineitem own on s_suppkey = own.l_suppkey join orders on own.l_orderkey = o_orderkey
            join nation on s_nationkey = n_nationkey
        where o_orderstatus = 'F' and own.l_receiptdate > own.l_commitdate and n_name = 'SAUDI ARABIA'
            and exists (
                from lineitem other where other.l_orderkey = own.l_orderkey and other.l_suppkey <> own.l_suppkey)
            and not exists (
                from lineitem other where other.l_orderkey = own.l_orderkey and other.l_suppkey <> own.l_suppkey
                    and other.l_receiptdate > other.l_commitdate)
        group by all order by 2 desc, 1 limit 100""",
    "q22": f"""
        select substr(c_phone, 1, 2) as code, count(*), sum(c_acctbal) from customer
        where code in {COUNTRY_CODES}
            and c_acctbal > (
                select avg(c_acctbal) from customer where c_acctbal > 0 and substr(c_phone, 1, 2) in {COUNTRY_CODES})
            and not exists (from orders where o_custkey = c_custkey)
        group by all order by 1""",
}
