"""The protocols between mrcore's processes: message types, framing and handshakes, without any I/O.

Start with ``cluster_messages``, the protocol between coordinator and workers.

- Encoding: ``frames``, ``stamped_frames``, ``payloads``, and the field types in ``cluster_fields``.
- Authentication: ``handshake``, ``handshake_table``, ``greetings``.
- Workers and drivers: ``worker_lease``, ``driver_messages``, ``blob_messages``, ``input_messages``,
  ``dataset_messages``, ``view_messages``.
- The data port: ``fetch_messages``.
- Membership: ``member_messages``, ``member_keys``, ``member_views``.
- Replicated coordinators: ``peer_messages``, ``ordered_messages``, ``leader_redirect``.

The sockets are in :mod:`mrcore.net` and :mod:`mrcore.transfer`.
"""
