"""Chains of operators, such as filters, joins, sorts of rows and the functions of users, around one shuffle or none."""
