"""The rows of the manual's page on performance, and the goals of the benchmarks."""

from typing import NamedTuple

RATE = '/s'
MIX_CLIENTS = 24


class Key(NamedTuple):
    """What was measured.  Each round adds one value."""

    bench: str
    work: str
    system: str
    clients: int
    unit: str = RATE

    def on(self, system: str) -> 'Key':
        return self._replace(system=system)


class Row(NamedTuple):
    """A figure, or its ratio to a baseline."""

    text: str
    key: Key
    baseline: Key | None = None
    goal: float | None = None  # a lower bound for rates, and an upper one for all else
    limit: Key | None = None  # what it cannot be expected to beat on the same cores


def versus(text: str, key: Key, baseline: str, goal: float | None = None, limit: str = '') -> Row:
    return Row(text, key, key.on(baseline), goal, key.on(limit) if limit else None)


# Each table is found in the page by the heading of its first column.
PAGE = {
    'keys': [
        *(versus('put', Key('compare', 'put', 'leader', clients), 'synchronous', goal, 'alone')
          for clients, goal in ((1, 1.15), (8, 1.4), (64, 1.5))),
        versus('put / etcd 3.7', Key('compare', 'put', 'leader', 64), 'etcd', 2.0, 'alone'),
        versus('put of 10 kB', Key('compare', 'put-10kB', 'leader', 8), 'synchronous', 1.1, 'alone'),
        versus('rows in batches of 1,000', Key('compare', 'batch', 'leader', 8), 'synchronous', 1.2, 'alone'),
        *(versus('get on a follower / plain SELECT', Key('compare', 'get', 'follower', clients), 'plain', goal, 'alone')
          for clients, goal in ((1, 0.5), (64, 0.85))),
        versus('get on the leader / etcd 3.7', Key('compare', 'get', 'leader', 64), 'etcd'),
        versus('get with a read lease / plain SELECT', Key('compare', 'get', 'lease', 1), 'plain', 1.0, 'empty'),
        versus('5% writes, sites 30 ms apart', Key('compare', 'b-30ms', 'all', MIX_CLIENTS), 'synchronous'),
        versus('the same with read leases', Key('compare', 'b-30ms', 'all-lease', MIX_CLIENTS), 'synchronous'),
    ],
    'maintenance': [
        versus('puts during a join / before', Key('members', 'join', 'during', 4), 'before', 0.75, 'four-voters'),
        versus('puts with four voters / three', Key('members', 'join', 'four-voters', 4), 'before'),
        versus('commits while archiving / otherwise', Key('backup', 'writes-archive', 'during', 4), 'otherwise', 0.95),
        versus('commits during backups / otherwise', Key('backup', 'writes-backup', 'during', 4), 'otherwise'),
    ],
}

GOALS = [
    *(row for rows in PAGE.values() for row in rows),
    versus('get with a read lease / plain SELECT', Key('compare', 'get', 'lease', 64), 'plain', 1.2, 'empty'),
    versus('get on the leader / plain SELECT', Key('compare', 'get', 'leader', 64), 'plain', 0.9, 'alone'),
    versus('get / etcd', Key('compare', 'get', 'leader', 256), 'etcd', 1.2, 'alone'),
    versus('put through a follower / the leader', Key('compare', 'put', 'follower', 64), 'leader', 0.85),
    versus('put of 1 MB / etcd', Key('compare', 'put-1000kB', 'leader', 8), 'etcd', 1.0, 'alone'),
    *(Row(f'30 ms, YCSB B: ms of a lease read on node {node}', Key('compare', 'b-30ms', f'node-{node}', MIX_CLIENTS, 'ms'), goal=1.0)
      for node in (1, 2, 3)),
    versus('30 ms, YCSB B: write with leases / without', Key('compare', 'b-30ms-writes', 'all-lease', MIX_CLIENTS, 'ms'), 'all', 1.2),
    versus("time to a watcher's event / etcd", Key('leases', 'a watcher on another node has a put after', 'paxoskv', 1, 'ms'), 'etcd', 0.8),
    versus('CPU time for leases / etcd', Key('leases', '10,000 leases renewed 50 at a time', 'paxoskv', 200, '% of a core'), 'etcd', 0.5),
    *(versus(f"a {node}'s disk stalls / before", Key('stall', f'stall-{node}', 'during', 64), 'before', 0.8)
      for node in ('follower', 'leader')),
    Row('ms to the next write after kill -9 of the leader', Key('failover', 'failover', 'leader', 1, 'ms'), goal=100),

    *(versus(f'physical mode, {way}: {text}', Key('physical', work, system, clients, unit), baseline, goal)
      for text, work, clients, unit, goal in (('TPC-B', 'tpcb', 8, RATE, 0.95), ('WAL of TPC-B', 'tpcb', 8, 'WAL bytes', 1.05),
                                              ('rows of pgbench -i', 'load', 1, RATE, 0.95), ('WAL of pgbench -i', 'load', 1, 'WAL bytes', 1.05))
      for way, system, baseline in (('direct', 'physical', 'synchronous'), ('relay / HAProxy', 'relay', 'haproxy'))),
    *(row for fault, seconds in (
        ('kill', 3), ('loaded-kill', 3),
        *((other, 5) for other in ('freeze', 'partition', 'sql-ports', 'shutdown', 'full-disk', 'process', 'standby', 'switchover'))) for row in (
        Row(f'physical mode, {fault}: seconds without writes', Key('physical', fault, 'physical', 3, 's'), goal=seconds),
        Row(f'physical mode, {fault}: lost commits', Key('physical', fault, 'physical', 3, 'lost'), goal=0))),

    *(versus(f'{call}, {system} / {other}', Key('shards', call, system, 64), other, goal) for call in ('put', 'get')
      for system, other, goal in (('unsharded', 'baseline', 0.98), ('owner', 'unsharded', 0.9))),
    versus('put, forwarded / owner', Key('shards', 'put', 'forwarded', 64), 'owner', 0.6),
    *(versus(f'{unit} per node, two shards {way} / one', Key('shards', 'work', f'2-{way}', 64, unit), 'unsharded', 0.55)
      for unit in ('bytes', 'us apply') for way in ('together', 'apart')),
    versus('transactions across two shards / within one', Key('shards', 'txn', 'across', 1), 'within', 1 / 3.5),
    Row('seconds of a large move', Key('shards', 'move', 'during', 16, 's'), goal=30),
    versus('puts during a move / before', Key('shards', 'move', 'during', 16), 'before', 0.5),
    Row('ms of the longest call during a small move', Key('shards', 'release', 'during', 4, 'ms'), goal=20),
    *(Row(f'failed calls in part "{work}"', Key('shards', work, 'during', clients, 'failures'), goal=0)
      for work, clients in (('move', 16), ('release', 4))),
    Row("election timeouts until a dead coordinator's key is free", Key('shards', 'settle', 'paxoskv', 1, 'timeouts'), goal=2.5),
]
