"""Conflict-free replicated data types: replicas update concurrently, and converge in any delivery order.

=====================  =================================  ======================================================
module                 type                               concurrent changes
=====================  =================================  ======================================================
:mod:`g_counter`       ``GCounter``                       add up
:mod:`pn_counter`      ``PNCounter``                      add up, including decrements
:mod:`g_set`           ``GSet``                           are all kept
:mod:`or_set`          ``ORSet``                          an add wins over a concurrent removal
:mod:`lww_register`    ``LWWRegister``                    the write with the larger timestamp wins
:mod:`mv_register`     ``MVRegister``                     are all kept until a write that has seen them
:mod:`or_map`          ``ORMap``                          merge per value; an update wins over a removal
:mod:`hyperloglog`     ``HyperLogLog``                    all count toward the estimate
=====================  =================================  ======================================================

Start with :mod:`lattice`, the common interface. :mod:`contexts` tracks the updates that a state has seen, and
:mod:`causal` is the base of the three types that support removal. Unlike :mod:`mrcore.cluster.raft`, an update needs no
leader or quorum.
"""
