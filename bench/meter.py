#!/usr/bin/python3 -B
"""Lets the systems of bench/profile take turns, and prints what an operation has cost each of their processes.

A process belongs to the server or client whose directory is its working directory.  The clients are suspended between their turns.
"""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from bisect import bisect
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median, quantiles

UNITS = ('CPU us', 'instructions', 'syscalls', 'switches', 'fsyncs')
EVENTS = {'instructions:u': 'instructions', 'raw_syscalls:sys_enter': 'syscalls',
          'syscalls:sys_enter_fdatasync': 'fsyncs', 'syscalls:sys_enter_fsync': 'fsyncs'}
WARM_UP_SECONDS = 3.0
RAMP_SECONDS = 0.1
TURN_SECONDS = 0.4
# A turn must be long beside one operation, which batches and callgrind make slow.
SLOW_TURN_SECONDS = 2.0
KINDS: dict[str, str] = {}

# Amounts by server, kind of process, and unit.
Costs = Counter[tuple[str, str, str]]


@dataclass
class Turn:
    start: float
    stop: float
    costs: Costs


@dataclass
class System:
    name: str
    clients: Path
    servers: list[Path]
    turns: list[Turn] = field(default_factory=list)
    rates: list[float] = field(default_factory=list)
    costs: dict[tuple[str, str, str], float] = field(default_factory=dict)


def read(path: str) -> str:
    """A process can exit at any time."""
    try:
        return Path(path).read_text()
    except OSError:
        return ''


def postmaster_line(server: Path, number: int) -> str:
    return ''.join(read(f'{server}/postmaster.pid').splitlines()[number - 1:number])


def name_processes(system: System) -> None:
    """Process titles would not do, because they cannot be set under valgrind."""
    query = "SELECT pid, regexp_replace(backend_type, '^(paxoskv|client) | worker$', '', 'g') FROM pg_stat_activity"
    for server in system.servers:
        if pid := postmaster_line(server, 1):
            psql = ['psql', '-XAt', '-h', postmaster_line(server, 5), '-p', postmaster_line(server, 4), '-U', 'postgres']
            lines = subprocess.run([*psql, '-c', query], check=True, capture_output=True, text=True).stdout.splitlines()
            KINDS.update({pid: 'postmaster'}, **dict(line.split('|') for line in lines))


def kind_of(pid: str) -> str:
    return KINDS.get(pid) or re.sub('^(postgres|callgrind.*)', 'other', read(f'/proc/{pid}/comm').strip())


def processes_of(system: System) -> dict[int, tuple[str, str]]:
    names = {str(directory): directory.name for directory in system.servers} | {str(system.clients): 'clients'}
    found = {}
    for pid in filter(str.isdigit, os.listdir('/proc')):
        with suppress(OSError):
            if name := names.get(os.readlink(f'/proc/{pid}/cwd')):
                found[int(pid)] = (name, kind_of(pid))
    return found


def scheduler_costs(system: System) -> Costs:
    """The CPU time of a process that has exited, such as an autovacuum worker, counts for its parent."""
    costs: Costs = Counter()
    for pid, process in processes_of(system).items():
        with suppress(OSError, ValueError):
            costs[(*process, 'CPU us')] += 10_000 * sum(map(int, read(f'/proc/{pid}/stat').rpartition(') ')[2].split()[13:15]))
            for thread in os.listdir(f'/proc/{pid}/task'):
                nanoseconds, _, switches = map(int, read(f'/proc/{pid}/task/{thread}/schedstat').split())
                costs[(*process, 'CPU us')] += nanoseconds // 1000
                costs[(*process, 'switches')] += switches
    return costs


def signal_clients(system: System, number: signal.Signals) -> None:
    pids = [pid for pid, (name, _) in processes_of(system).items() if name == 'clients']
    if not pids:
        sys.exit(f'the clients of {system.name} have exited: {read(f"{system.clients}/out")[-1000:]}')
    os.kill(pids[0], number)


def settle(system: System) -> Costs:
    """Waits until the replicas have caught up, so that the next system does not pay for that."""
    before = scheduler_costs(system)
    for _ in range(200):
        time.sleep(0.03)
        now = scheduler_costs(system)
        if sum(amount for key, amount in (now - before).items() if key[2] == 'CPU us') < 10_000:
            break
        before = now
    return now


def take_turn(system: System, seconds: float) -> Turn:
    before = scheduler_costs(system)
    signal_clients(system, signal.SIGCONT)
    start = time.time()
    time.sleep(RAMP_SECONDS + seconds)
    stop = time.time()
    signal_clients(system, signal.SIGSTOP)
    costs = settle(system)
    costs.subtract(before)
    return Turn(start, stop, costs)


def count_with_perf(system: System, seconds: float) -> Turn:
    """This takes a turn of its own, because tracing makes system calls slower."""
    processes = processes_of(system)
    threads = {int(thread.name): process for pid, process in processes.items() for thread in Path(f'/proc/{pid}/task').glob('*')}
    command = ['perf', 'stat', '-x', ',', '--per-thread', '-e', ','.join(EVENTS), '-p', ','.join(map(str, processes))]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as perf:
        time.sleep(0.7)
        turn = take_turn(system, seconds)
        perf.send_signal(signal.SIGINT)
        counts = re.findall(r'^.*-(\d+),(\d+),,([\w:]+),', perf.communicate()[1], re.MULTILINE)
    turn.costs.clear()
    for thread, count, event in counts:
        if int(thread) in threads and event in EVENTS:
            turn.costs[(*threads[int(thread)], EVENTS[event])] += int(count)
    return turn


def reload_servers(system: System) -> None:
    for directory in system.servers:
        if pid := postmaster_line(directory, 1):
            os.kill(int(pid), signal.SIGHUP)
    time.sleep(1)
    settle(system)


def count_with_callgrind(system: System, row: str, dumps: Path, profiles: Path) -> Turn:
    """A process writes one file just before a reload and one just after it.  An idle backend reloads when its next query arrives."""
    reload_servers(system)
    turn = take_turn(system, SLOW_TURN_SECONDS)
    reload_servers(system)
    take_turn(system, 0.5)
    turn.costs.clear()
    profiles.mkdir(exist_ok=True)
    for pid, process in processes_of(system).items():
        files = sorted(dumps.glob(f'calls.{pid}.*'), key=lambda file: file.stat().st_mtime)
        if len(files) >= 4 and (total := re.search(r'^totals: (\d+)', files[-2].read_text(), re.MULTILINE)):
            turn.costs[(*process, 'instructions')] += int(total[1])
            shutil.copy(files[-2], profiles / '.'.join((row, *process)).replace(' ', '-'))
    return turn


def finish(system: System, rows: int) -> None:
    """pgbench takes SIGALRM for the end of its run, and then flushes its logs."""
    signal_clients(system, signal.SIGALRM)
    signal_clients(system, signal.SIGCONT)
    while ('clients', 'pgbench') in processes_of(system).values():
        time.sleep(0.05)
    if re.search('aborted|ERROR', output := read(f'{system.clients}/out')):
        sys.exit(f'a client of {system.name} has failed: {output[:1000]}')
    lines = (line.split() for log in system.clients.glob('log.*') for line in log.read_text().splitlines())
    ends = sorted(int(line[4]) + int(line[5]) / 1e6 for line in lines)
    totals: Costs = Counter()
    operations: Counter[str] = Counter()
    for turn in system.turns:
        totals.update(turn.costs)
        units = {key[2] for key in turn.costs}
        operations.update(dict.fromkeys(units, rows * (bisect(ends, turn.stop + 0.05) - bisect(ends, turn.start - 0.01))))
        if 'CPU us' in units:
            start = turn.start + RAMP_SECONDS
            system.rates.append(rows * (bisect(ends, turn.stop) - bisect(ends, start)) / (turn.stop - start))
    system.costs = {key: amount / operations[key[2]] for key, amount in totals.items()}


def print_line(system: System, label: str, server: str = '', kind: str = '') -> None:
    cells = []
    for unit in UNITS:
        amounts = [amount for key, amount in system.costs.items() if key[2] == unit and server in ('', key[0]) and kind in ('', key[1])]
        cells.append(f'{sum(amounts):.{0 if unit == "instructions" else 2}f}' if amounts else '-')
    print(f'  {label:<28}', *(f'{cell:>12}' for cell in cells))


def print_costs(system: System) -> None:
    """Processes that take under 2% only count in the totals."""
    unit = 'CPU us' if system.rates else 'instructions'
    shares = {key[:2]: amount for key, amount in system.costs.items() if key[2] == unit}
    for (server, kind), amount in sorted(shares.items()):
        if amount >= sum(shares.values()) / 50:
            print_line(system, f'{server} {kind}', server, kind)
    busiest = max((server.name for server in system.servers), key=lambda name: sum(n for key, n in shares.items() if key[0] == name))
    print_line(system, f'{system.name}, busiest node', busiest)
    print_line(system, f'{system.name}, in all')


def report(row: str, systems: list[System]) -> None:
    print(f'\n{row:<30}', *(f'{unit:>12}' for unit in UNITS))
    for system in systems:
        print_costs(system)
    for i, system in enumerate(systems):
        line = f'  {row}: {system.name} {median(system.rates):,.0f}/s' if system.rates else ''
        for other in systems[i + 1:] if system.rates else ():
            low, middle, high = quantiles((own / theirs for own, theirs in zip(system.rates, other.rates) if theirs), n=4)
            line += f', {middle:.2f} of {other.name} (quartiles {low:.2f} and {high:.2f})'
        print(line, end='\n' if line else '', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('row')
    parser.add_argument('--system', action='append', required=True, help="its name, its clients' directory, and its servers' directories")
    parser.add_argument('--rounds', type=int, required=True)
    parser.add_argument('--rows', type=int, default=1, help='the operations in one transaction of pgbench')
    parser.add_argument('--callgrind', nargs=2, type=Path, help='where callgrind writes, and where to keep the profiles')
    options = parser.parse_args()
    systems = [System(name, Path(clients), list(map(Path, servers))) for name, clients, *servers in map(str.split, options.system)]
    seconds = SLOW_TURN_SECONDS if options.rows > 1 else TURN_SECONDS
    time.sleep(0.2)  # The clients are still starting.
    for system in systems:
        signal_clients(system, signal.SIGSTOP)
    for system in systems:
        take_turn(system, WARM_UP_SECONDS)
        name_processes(system)
    for number in range(0 if options.callgrind else options.rounds):
        for system in systems if number % 2 else reversed(systems):
            system.turns.append(take_turn(system, seconds))
    for system in systems:
        if options.callgrind:
            system.turns.append(count_with_callgrind(system, options.row, *options.callgrind))
        elif shutil.which('perf'):
            system.turns.append(count_with_perf(system, seconds))
    for system in systems:
        finish(system, options.rows)
    report(options.row, systems)


main()
