"""Small tables for the questions of the benchmarks' suites, by seed."""

from __future__ import annotations

import random
from datetime import date, timedelta
from decimal import Decimal
from typing import Any

Row = dict[str, Any]

REGIONS = ("AFRICA", "AMERICA", "ASIA", "EUROPE", "MIDDLE EAST")
NATIONS = (("GERMANY", 3), ("FRANCE", 3), ("BRAZIL", 1), ("CANADA", 1), ("SAUDI ARABIA", 4), ("JAPAN", 2))
SEGMENTS = ("AUTOMOBILE", "BUILDING", "FURNITURE")
MODES = ("AIR", "MAIL", "SHIP", "TRUCK")
PRIORITIES = ("1-URGENT", "2-HIGH", "3-MEDIUM", "5-LOW")
TYPES = ("PROMO BRUSHED TIN", "STANDARD PLATED TIN", "ECONOMY ANODIZED STEEL", "SMALL PLATED BRASS")
KINDS = (("Brand#12", "SM BOX"), ("Brand#23", "MED BOX"), ("Brand#45", "LG BOX"))
REMARKS = ("special packages and requests", "requests that are special", "nothing", 'a special case, "quoted"')

CUSTOMERS = 300
ORDERS = 2000
PARTS = 100
SUPPLIERS = 24


def cents(draw: random.Random, least: int, most: int) -> Decimal:
    return Decimal(draw.randint(least, most)) / 100


def tpch(seed: int = 1) -> dict[str, list[Row]]:
    """Tables with the columns of TPC-H that its queries read. Each query finds something in them."""
    draw = random.Random(seed)
    return {
        "region": [{"r_regionkey": key, "r_name": name} for key, name in enumerate(REGIONS)],
        "nation": [
            {"n_nationkey": key, "n_name": name, "n_regionkey": region} for key, (name, region) in enumerate(NATIONS)
        ],
        "supplier": [supplier(draw, key) for key in range(SUPPLIERS)],
        "part": [part(draw, key) for key in range(PARTS)],
        "partsupp": [stock(draw, key, seller) for key in range(PARTS) for seller in range(key % 5, SUPPLIERS, 5)],
        "customer": [customer(draw, key) for key in range(CUSTOMERS)],
        "orders": [order(draw, key) for key in range(ORDERS)],
        "lineitem": [line(draw, key) for key in range(ORDERS) for _ in range(draw.randint(1, 8))],
    }


def supplier(draw: random.Random, key: int) -> Row:
    return {
        "s_suppkey": key,
        "s_name": f"Supplier#{key:09}",
        "s_address": f"{key}, Other Street",
        "s_nationkey": key % len(NATIONS),
        "s_phone": f"10-{key}",
        "s_acctbal": cents(draw, -99999, 999999),
        "s_comment": draw.choice(("Customer has Complaints", *REMARKS)),
    }


def part(draw: random.Random, key: int) -> Row:
    brand, container = draw.choice(KINDS)
    return {
        "p_partkey": key,
        "p_name": draw.choice(("forest green", "lime green", "plain red")),
        "p_mfgr": f"Manufacturer#{key % 5}",
        "p_brand": brand,
        "p_type": draw.choice(TYPES),
        "p_size": draw.choice((3, 9, 15)),
        "p_container": container,
    }


def stock(draw: random.Random, part_key: int, supplier_key: int) -> Row:
    return {
        "ps_partkey": part_key,
        "ps_suppkey": supplier_key,
        "ps_availqty": draw.randint(1, 100),
        "ps_supplycost": cents(draw, 100, 100000),
    }


def customer(draw: random.Random, key: int) -> Row:
    return {
        "c_custkey": key,
        "c_name": f"Customer#{key:09}",
        "c_address": f"{key}, Some Street",
        "c_nationkey": draw.randrange(len(NATIONS)),
        "c_phone": f"{draw.randint(10, 34)}-{key}",
        "c_acctbal": cents(draw, -99999, 999999),
        "c_mktsegment": draw.choice(SEGMENTS),
        "c_comment": draw.choice(REMARKS),
    }


def order(draw: random.Random, key: int) -> Row:
    return {
        "o_orderkey": key,
        "o_custkey": draw.randrange(CUSTOMERS * 2 // 3),  # the others never order
        "o_orderstatus": draw.choice("FO"),
        "o_orderdate": date(1992, 1, 1) + timedelta(draw.randrange(2400)),
        "o_totalprice": cents(draw, 100000, 40000000),
        "o_orderpriority": draw.choice(PRIORITIES),
        "o_shippriority": 0,
        "o_comment": draw.choice(REMARKS),
    }


def line(draw: random.Random, key: int) -> Row:
    shipped = date(1992, 1, 1) + timedelta(draw.randrange(2500))
    return {
        "l_orderkey": key,
        "l_partkey": draw.randrange(PARTS),
        "l_suppkey": draw.randrange(SUPPLIERS),
        "l_quantity": Decimal(draw.randint(1, 50)),
        "l_extendedprice": cents(draw, 90000, 10000000),
        "l_discount": cents(draw, 0, 10),
        "l_tax": cents(draw, 0, 8),
        "l_returnflag": draw.choice("ANR"),
        "l_linestatus": draw.choice("FO"),
        "l_shipdate": shipped,
        "l_commitdate": shipped + timedelta(draw.randrange(-30, 60)),
        "l_receiptdate": shipped + timedelta(draw.randrange(1, 30)),
        "l_shipinstruct": draw.choice(("DELIVER IN PERSON", "NONE")),
        "l_shipmode": draw.choice(MODES),
    }
