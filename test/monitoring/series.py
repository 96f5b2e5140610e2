#!/usr/bin/python3
"""Writes what Prometheus has stored of the metrics that the alerts look at, as input for promtool test rules.

series.py URL BEGIN END INTERVAL     seconds since 1970; the interval is that of the scrapes
"""

import json
import pathlib
import re
import sys
import urllib.parse
import urllib.request

RULES = pathlib.Path(__file__).parents[2] / "monitoring" / "paxoskv.rules.yml"
# Where it is always 0 such a series says nothing that its absence would not.
NOTHING_IF_ZERO = re.compile(r"_(calls_total|now|role_active|move_active|trouble|detached|count|bucket)$")


def stored(url: str, metric: str, end: int, seconds: int) -> list[dict]:
    query = urllib.parse.urlencode({"query": f'{metric}{{job="paxoskv"}}[{seconds}s]', "time": end})
    with urllib.request.urlopen(f"{url}/api/v1/query?{query}") as answer:
        return json.load(answer)["data"]["result"]


def places(samples: list, begin: int, end: int, interval: int) -> list[str]:
    """A value for each interval; where the series was gone it ends, as in Prometheus, and does not live on."""
    values = ["_"] * ((end - begin) // interval + 1)
    for time, value in samples:
        values[int((time - begin) // interval)] = value
    there = False
    for place, value in enumerate(values):
        following = values[place + 1 : place + 2]
        if there and value == "_" and following != [] and following[0] == "_":
            values[place] = "stale"
            there = False
        elif value != "_":
            there = True
    return values


def shortened(values: list[str]) -> str:
    """In promtool's notation: 7+0x3 is four times 7."""
    parts: list[str] = []
    place = 0
    while place < len(values):
        same = place
        while same + 1 < len(values) and values[same + 1] == values[place]:
            same += 1
        repeated = same - place
        if values[place] == "stale" or repeated == 0:
            parts += [values[place]] * (repeated + 1)
        elif values[place] == "_":
            parts.append(f"_x{repeated + 1}")
        else:
            parts.append(f"{values[place]}+0x{repeated}")
        place = same + 1
    return " ".join(parts)


def main() -> None:
    url = sys.argv[1]
    begin, end, interval = map(int, sys.argv[2:5])
    metrics = sorted(set(re.findall(r"\bpaxoskv_[a-z_]+", RULES.read_text())))
    print("# made by test/monitoring/record")
    print(f"interval: {interval}s")
    print("input_series:")
    for metric in metrics:
        for series in stored(url, metric, end, end - begin):
            samples = [[time, value] for time, value in series["values"] if time >= begin]
            if metric.endswith("_timestamp_seconds"):
                samples = [[time, f"{float(value) - begin:.0f}"] for time, value in samples]
            if not samples or (NOTHING_IF_ZERO.search(metric) and all(value == "0" for _, value in samples)):
                continue
            labels = {name: value for name, value in series["metric"].items() if name not in ("__name__", "instance", "job", "server")}
            name = metric + "{" + ", ".join(f'{label}="{value}"' for label, value in sorted(labels.items())) + "}"
            print(f"  - series: '{name}'")
            print(f"    values: '{shortened(places(samples, begin, end, interval))}'")


if __name__ == "__main__":
    main()
