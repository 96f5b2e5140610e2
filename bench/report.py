#!/usr/bin/python3
"""Prints and plots the results of bench/compare, and lists missed goals.  Usage: bench/report.py build/compare.csv

Each figure is the median of the rounds, with their minimum and maximum.  Ratios are computed within each round.
"""

import csv
import sys
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import NamedTuple


class Run(NamedTuple):
    """What was measured; each round has one."""

    work: str
    system: str
    clients: int
    size: int = 100


class Goal(NamedTuple):
    """How many times as fast as the other a run should be."""

    text: str
    run: Run
    other: Run
    ratio: float


Rounds = dict[int, float]
Results = dict[Run, Rounds]

SYSTEMS = {
    'leader': 'paxoskv, through the leader',
    'follower': 'paxoskv, through a follower',
    'all': 'paxoskv, through all nodes',
    'alone': 'paxoskv, one node alone',
    'synchronous': 'synchronous replication',
    'plain': 'one plain server',
    'etcd': 'etcd',
}

GOALS = [
    Goal('put / synchronous replication', Run('put', 'leader', 64), Run('put', 'synchronous', 64), 2.0),
    Goal('put / synchronous replication', Run('put', 'leader', 1), Run('put', 'synchronous', 1), 1.5),
    Goal('put through a follower / the leader', Run('put', 'follower', 64), Run('put', 'leader', 64), 0.85),
    Goal('put / one plain server', Run('put', 'leader', 64), Run('put', 'plain', 64), 1.2),
    Goal('put / etcd', Run('put', 'leader', 64), Run('put', 'etcd', 64), 2.5),
    Goal('linearizable get, leader / plain SELECT', Run('get', 'leader', 64), Run('get', 'plain', 64), 0.75),
    Goal('linearizable get, follower / plain SELECT', Run('get', 'follower', 64), Run('get', 'plain', 64), 0.75),
    Goal('linearizable get, leader / plain SELECT', Run('get', 'leader', 1), Run('get', 'plain', 1), 0.5),
    Goal('linearizable get, follower / plain SELECT', Run('get', 'follower', 1), Run('get', 'plain', 1), 0.5),
    Goal('batch of 1,000 / synchronous replication', Run('batch', 'leader', 1), Run('batch', 'synchronous', 1), 1.5),
    Goal('batch of 1,000 / synchronous replication', Run('batch', 'leader', 8), Run('batch', 'synchronous', 8), 1.5),
    Goal("a follower's disk stalls / before", Run('stall', 'follower', 64), Run('before-stall', 'follower', 64), 0.8),
    Goal("the leader's disk stalls / before", Run('stall', 'leader', 64), Run('before-stall', 'leader', 64), 0.8),
]

FAILOVER = Run('failover', 'leader', 1)
FAILOVER_MEDIAN_MS, FAILOVER_WORST_MS = 100, 500


def read(file: Path) -> tuple[Results, Results]:
    """The rates a second, and the median latencies in ms."""
    rates: Results = defaultdict(dict)
    latencies: Results = defaultdict(dict)
    with file.open(newline='') as lines:
        for line in csv.DictReader(lines):
            run = Run(line['work'], line['system'], int(line['clients']), int(line['bytes']))
            for results, column in (rates, 'per_second'), (latencies, 'median_ms'):
                if line[column]:
                    results[run][int(line['round'])] = float(line[column])
    return rates, latencies


def spread(values: list[float], form: str) -> str:
    low, middle, high = (format(value, form) for value in (min(values), median(values), max(values)))
    return middle if len(values) == 1 else f'{middle} ({low}-{high})'


def print_table(title: str, rates: Results, latencies: Results, rows: dict[str, list[Run]]) -> None:
    """Under each other: systems; beside each other: their runs, each with rate and latency."""
    rows = {name: runs for name, runs in rows.items() if any(run in rates for run in runs)}
    if not rows:
        return
    print(f'\n{title}')
    for name, runs in rows.items():
        for run in runs:
            if run in rates:
                rate = spread(list(rates[run].values()), ',.0f')
                latency = spread(list(latencies[run].values()), '.2f')
                print(f'  {name:<34} {run.clients:>3} clients {rate:>26}/s {latency:>24} ms')


def print_tables(rates: Results, latencies: Results) -> None:
    clients = sorted({run.clients for run in rates})

    def rows(work: str, size: int = 100) -> dict[str, list[Run]]:
        return {name: [Run(work, system, n, size) for n in clients] for system, name in SYSTEMS.items()}

    print_table('puts of 100 bytes', rates, latencies, rows('put'))
    print_table('puts of 10 kB', rates, latencies, rows('put', 10_000))
    print_table('puts of 1 MB', rates, latencies, rows('put', 1_000_000))
    print_table('rows in batches of 1,000', rates, latencies, rows('batch'))
    print_table('linearizable gets; plain SELECTs of the plain server', rates, latencies, rows('get'))
    print_table("gets of level 'leader'", rates, latencies, rows('get-leader'))
    print_table("gets of level 'local'", rates, latencies, rows('get-local'))


def ratios(rates: Results, goal: Goal) -> list[float]:
    """One for each round that has both."""
    others = rates.get(goal.other, {})
    return [rate / others[n] for n, rate in rates.get(goal.run, {}).items() if others.get(n)]


def wall(rates: Results, goal: Goal) -> str:
    """The same ratio of one node alone, where paxoskv is compared with another system."""
    found = ratios(rates, goal._replace(run=goal.run._replace(system='alone')))
    return f'{median(found):.2f}' if found and goal.other.system not in ('leader', 'follower') else ''


def print_goals(rates: Results, latencies: Results) -> None:
    """Each ratio beside what it should be; what was not measured is left out."""
    if FAILOVER not in latencies and not any(ratios(rates, goal) for goal in GOALS):
        return
    verdicts = []

    def judge(text: str, found: str, wanted: str, reached: bool, alone: str = '') -> None:
        print(f'  {text:<56} {found:>20} {alone:>9} {wanted:>9}  {"reached" if reached else "FALLS SHORT"}')
        verdicts.append(reached)

    print(f'\n  {"ratios within a round":<56} {"median (range)":>20} {"one node":>9} {"goal":>9}')
    for goal in GOALS:
        found = ratios(rates, goal)
        if found:
            clients = f'{goal.run.clients} client{"s" if goal.run.clients > 1 else ""}'
            judge(f'{goal.text}, {clients}', spread(found, '.2f'), f'{goal.ratio:.2f}', median(found) >= goal.ratio,
                  wall(rates, goal))
    if FAILOVER in latencies:
        ms = list(latencies[FAILOVER].values())
        text = f'next write after kill -9 of the leader, {len(ms)} times'
        judge(f'{text}: median', f'{median(ms):.0f} ms', f'{FAILOVER_MEDIAN_MS} ms', median(ms) <= FAILOVER_MEDIAN_MS)
        judge(f'{text}: worst', f'{max(ms):.0f} ms', f'{FAILOVER_WORST_MS} ms', max(ms) <= FAILOVER_WORST_MS)
    print(f'\n{verdicts.count(True)} of {len(verdicts)} goals are reached')


def draw(rates: Results, file: Path) -> None:
    try:
        from matplotlib.figure import Figure
    except ImportError:
        print('no picture: Python has no matplotlib (Debian: python3-matplotlib)')
        return
    figure = Figure(figsize=(13, 9), layout='constrained')
    (puts, gets), (sizes, goals) = figure.subplots(2, 2)
    levels = {level: f"a follower, level '{level}'" for level in ('leader', 'local')}
    colors = {name: f'C{i}' for i, name in enumerate([*SYSTEMS.values(), *levels.values()])}

    def lines(axes, title: str, label: str, series: dict[str, dict[int, Run]]) -> None:
        """A line for each system: medians over clients or bytes, with the range of the rounds."""
        for name, runs in series.items():
            points = [(x, list(rates[run].values())) for x, run in sorted(runs.items()) if run in rates]
            if points:
                middle = [median(values) for _, values in points]
                low = [median(values) - min(values) for _, values in points]
                high = [max(values) - median(values) for _, values in points]
                axes.errorbar([x for x, _ in points], middle, yerr=[low, high], marker='o', capsize=3, label=name,
                              color=colors[name])
        if not axes.lines:
            axes.set_axis_off()
            return
        axes.set(title=title, xlabel=label, ylabel='a second', xscale='log', yscale='log')
        ticks = sorted({x for runs in series.values() for x, run in runs.items() if run in rates})
        axes.set_xticks(ticks, [f'{tick:,}' for tick in ticks])
        axes.set_xticks([], minor=True)
        axes.legend(fontsize='small')
        axes.grid(alpha=0.3)

    clients = sorted({run.clients for run in rates})
    lines(puts, 'puts of 100 bytes', 'clients',
          {name: {n: Run('put', system, n) for n in clients} for system, name in SYSTEMS.items()})
    reads = {name: {n: Run('get', system, n) for n in clients} for system, name in SYSTEMS.items()}
    for level, name in levels.items():
        reads[name] = {n: Run(f'get-{level}', 'follower', n) for n in clients}
    lines(gets, 'gets, linearizable if nothing else is said', 'clients', reads)
    lines(sizes, 'puts by 8 clients', 'bytes of a value',
          {name: {n: Run('put', system, 8, n) for n in (100, 10_000, 1_000_000)} for system, name in SYSTEMS.items()})

    found = [(f'{goal.text}, {goal.run.clients}', median(ratios(rates, goal)) / goal.ratio)
             for goal in reversed(GOALS) if ratios(rates, goal)]
    goals.barh([text for text, _ in found], [share for _, share in found],
               color=['lightgreen' if share >= 1 else 'lightcoral' for _, share in found])
    goals.axvline(1, color='black')
    # the texts stand on the bars, where they take no room from the other plots
    goals.tick_params(axis='y', length=0, pad=-8)
    for text in goals.get_yticklabels():
        text.set_horizontalalignment('left')
    goals.set(title='ratios, as a share of their goals')
    figure.savefig(file, dpi=100)
    print(f'picture: {file}')


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    file = Path(sys.argv[1])
    rates, latencies = read(file)
    print_tables(rates, latencies)
    print_goals(rates, latencies)
    draw(rates, file.with_suffix('.png'))


main()
