#!/usr/bin/python3 -B
"""Prints and plots the results of the benchmarks, and lists missed goals.

Each figure is the median of the rounds, with their minimum and maximum.  Ratios are computed within each round.  Only the latest run
of each workload counts.
"""

import argparse
import csv
import re
import sys
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from figures import GOALS, MIX_CLIENTS, PAGE, RATE, Key

if TYPE_CHECKING:
    from matplotlib.figure import Figure

PAGE_FILE = Path(__file__).resolve().parent.parent / 'docs/operating/performance.md'
# A workload's baseline is the first of these that ran it, or else the system that ran first.
BASELINES = ('synchronous', 'haproxy', 'plain', 'etcd', 'baseline', 'unsharded', 'driver')
SYSTEMS = {
    'leader': 'paxoskv, leader',
    'lease': 'paxoskv, follower with a read lease',
    'all': 'paxoskv, all nodes',
    'all-lease': 'paxoskv, all nodes with read leases',
    'synchronous': 'synchronous replication',
    'plain': 'one plain server',
    'etcd': 'etcd',
}
MIXES = {'a': 'YCSB A, 50% writes', 'b': 'YCSB B, 5% writes', 'c': 'YCSB C, reads only'}


class Rounds(NamedTuple):
    run: str
    values: list[float]


Results = dict[Key, Rounds]


def read(files: list[Path], run: str | None) -> Results:
    results: Results = {}
    for file in files:
        lines = [line for line in csv.DictReader(file.read_text().splitlines()) if 'run' in line and run in (None, line['run'])]
        if not lines and run is None:
            print(f'skipping {file}: it has no results in the current format', file=sys.stderr)
        latest = {line['work']: line['run'] for line in lines}
        for line in lines:
            if line['run'] == latest[line['work']]:
                key = Key(file.stem, line['work'], line['system'], int(line['clients']), line['unit'])
                results.setdefault(key, Rounds(line['run'], [])).values.append(float(line['value']))
    return results


def values_of(results: Results, key: Key | None) -> list[float]:
    return results[key].values if key in results else []


def ratios_of(results: Results, key: Key | None, other: Key | None) -> list[float]:
    if key not in results or other not in results or results[key].run != results[other].run:
        return []
    return [value / base for value, base in zip(results[key].values, results[other].values) if base]


def rounded(value: float, digits: int) -> str:
    value = float(f'{value:.{digits}g}')
    return f'{value:,.0f}' if value == 0 or abs(value) >= 10 ** (digits - 1) else f'{value:#.{digits}g}'


def middle(values: list[float], digits: int = 2) -> str:
    return rounded(median(values), digits) if values else ''


def spread(values: list[float], digits: int = 2) -> str:
    low, high = (rounded(bound(values or [0]), digits) for bound in (min, max))
    return middle(values, digits) + ('' if low == high else f' ({low} to {high})')


def print_columns(lines: list[tuple[str, ...]]) -> None:
    if len(lines) > 1:
        widths = [max(map(len, column)) for column in zip(*lines)]
        print('', *('  '.join(map(str.ljust, line, widths)).rstrip() for line in lines), sep='\n')


def print_results(results: Results) -> None:
    groups: dict[Key, list[str]] = defaultdict(list)
    for key in results:
        groups[key.on('')].append(key.system)
    lines: list[tuple[str, ...]] = [('workload', 'clients', 'system', 'median (range)', 'unit', 'ratio (range)', 'to')]
    for group, systems in groups.items():
        baseline = next((system for system in BASELINES if system in systems), systems[0])
        digits = 4 if group.unit == 'instructions' else 2  # Counts vary far less than times.
        for system in systems:
            ratios = ratios_of(results, group.on(system), group.on(baseline)) if system != baseline else []
            lines.append((f'{group.bench}: {group.work}', str(group.clients), system, spread(values_of(results, group.on(system)), digits),
                          group.unit, spread(ratios, digits), baseline if ratios else ''))
    print_columns(lines)


def print_goals(results: Results) -> None:
    lines: list[tuple[str, ...]] = [('figure', 'clients', 'median (range)', 'limit', 'goal', '')]
    for row in GOALS:
        found = ratios_of(results, row.key, row.baseline) if row.baseline else values_of(results, row.key)
        if found and row.goal is not None:
            sign, is_reached = ('>=', median(found) >= row.goal) if row.key.unit == RATE else ('<=', median(found) <= row.goal)
            digits = 3 if row.key.unit == 'WAL bytes' else 2  # Its goal is 1.05.
            lines.append((row.text, str(row.key.clients), spread(found, digits), middle(ratios_of(results, row.limit, row.baseline)),
                          f'{sign} {rounded(row.goal, digits)}', 'reached' if is_reached else 'FALLS SHORT'))
    print_columns(lines)


def markdown(results: Results, title: str, old_table: str = '') -> str:
    """A row without results is taken from the old table, so that one benchmark can be repeated without the others."""
    lines = [f'| {title} | clients | paxoskv | baseline | ratio (range) |', '| --- | ---: | ---: | ---: | --- |']
    for row in PAGE[title]:
        label = f'| {row.text} | {row.key.clients} |'
        if ratios := ratios_of(results, row.key, row.baseline):
            own, other = (middle(values_of(results, key)) for key in (row.key, row.baseline))
            lines.append(f'{label} {own} | {other} | {spread(ratios)} |')
        else:
            print(f'not updated: no results of bench/{row.key.bench} for "{row.text}" (clients: {row.key.clients})', file=sys.stderr)
            lines += [line for line in old_table.splitlines() if line.startswith(label)]
    return '\n'.join(lines) + '\n'


def find_once(pattern: str, file: Path) -> str:
    found = re.findall(pattern, file.read_text(), re.MULTILINE)
    if len(found) != 1:
        sys.exit(f'{file} must have exactly one match of {pattern}')
    return found[0]


def write_page(results: Results) -> None:
    for title in PAGE:
        table = find_once(rf'^\| {re.escape(title)} \|.*\n(?:\|.*\n)*', PAGE_FILE)
        PAGE_FILE.write_text(PAGE_FILE.read_text().replace(table, markdown(results, title, table)))


def print_page_runs() -> None:
    for row in (row for rows in PAGE.values() for row in rows):
        for key in row.key, row.baseline, row.limit:
            if key and key.bench == 'compare':
                print(key.work, key.system, key.clients)


def round_trips(results: Results) -> list[int]:
    return sorted({int(key.work[2:-2]) for key in results if key.bench == 'compare' and key.work.endswith('ms')})


def color_of(system: str) -> str:
    return {'leader': 'C0', 'all': 'C0', 'lease': 'C2', 'all-lease': 'C2', 'synchronous': 'C1', 'plain': 'C7', 'etcd': 'C3'}[system]


def draw_throughput(results: Results, figure: 'Figure') -> None:
    for axes, work, title in zip(figure.subplots(1, 2), ('put', 'get'), ('Writes', 'Linearizable reads')):
        clients = sorted({key.clients for key in results if (key.bench, key.work) == ('compare', work)})
        for system in 'leader', 'lease', 'synchronous', 'plain', 'etcd':
            points = [(n, values) for n in clients if (values := values_of(results, Key('compare', work, system, n)))]
            if points:
                axes.errorbar([n for n, _ in points], [median(values) for _, values in points],
                              yerr=[[median(values) - min(values) for _, values in points],
                                    [max(values) - median(values) for _, values in points]],
                              marker='o', capsize=3, label=SYSTEMS[system], color=color_of(system))
        axes.set(title=title, xlabel='clients', ylabel='per second', xscale='log')
        axes.set_xticks(clients, [str(n) for n in clients])
        axes.set_xticks([], minor=True)
        axes.set_ylim(bottom=0)
        axes.grid(alpha=0.3)
        if axes.lines:
            axes.legend(fontsize='small')


def draw_distance(results: Results, figure: 'Figure') -> None:
    systems = ('all', 'all-lease', 'synchronous', 'etcd')
    for axes, ms in zip(figure.subplots(1, len(round_trips(results)), squeeze=False)[0], round_trips(results)):
        for i, system in enumerate(systems):
            rates = [median(values_of(results, Key('compare', f'{mix}-{ms}ms', system, MIX_CLIENTS)) or [0]) for mix in MIXES]
            bars = axes.bar([k + (i - 1.5) * 0.22 for k in range(len(MIXES))], rates, 0.22, label=SYSTEMS[system],
                            color=color_of(system))
            axes.bar_label(bars, [f'{rate:,.0f}' for rate in rates], fontsize='x-small')
        axes.set(title=f'{ms} ms between the nodes', ylabel='calls per second', yscale='log')
        axes.set_xticks(range(len(MIXES)), list(MIXES.values()))
        axes.margins(y=0.3)
        axes.legend(fontsize='small', loc='upper left')


def draw(results: Results, directory: Path) -> None:
    try:
        from matplotlib.figure import Figure
    except ImportError:
        print('no plots: Python has no matplotlib (Debian: python3-matplotlib)')
        return
    has_throughput = any(key.bench == 'compare' and key.work in ('put', 'get') for key in results)
    for name, draw_one, is_measured in (('', draw_throughput, has_throughput), ('-distance', draw_distance, round_trips(results))):
        if is_measured:
            figure = Figure(figsize=(12, 4.2), layout='constrained')
            draw_one(results, figure)
            plot = directory / f'compare{name}.png'
            figure.savefig(plot, dpi=90)
            print(f'plot: {plot}')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('files', nargs='*', type=Path, help='such as build/*.csv')
    parser.add_argument('--run', help='report only this run')
    parser.add_argument('--markdown', action='store_true', help="print the tables of the manual's page on performance")
    parser.add_argument('--write', action='store_true', help='update the measured rows in that page')
    parser.add_argument('--page-runs', action='store_true', help='list what that page needs from bench/compare')
    options = parser.parse_args()
    if options.page_runs:
        print_page_runs()
        return
    if not options.files or not all(file.is_file() for file in options.files):
        parser.error('expected existing files of results')
    results = read(options.files, options.run)
    if options.write:
        write_page(results)
    elif options.markdown:
        print(*(markdown(results, title) for title in PAGE), sep='\n', end='')
    else:
        print_results(results)
        print_goals(results)
        if any(key.bench == 'compare' for key in results):
            draw(results, options.files[0].parent)


main()
