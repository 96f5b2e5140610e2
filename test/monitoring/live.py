#!/usr/bin/python3
"""Asks a Prometheus that scrapes a cluster under load whether exporters and dashboard show what is there.

live.py URL exporters     postgres_exporter and sql_exporter give the same metrics, including those that the manual names
live.py URL dashboard     each query of the dashboard returns numbers, except those of physical mode
live.py URL physical      so do those, and both exporters give the same metrics in that mode
live.py URL draw FILE     draws the dashboard's curves of the last ten minutes (needs matplotlib)
live.py URL value QUERY   prints the value of a query
live.py URL quiet MINUTES RESTARTS     no alert has fired in that time, under a load
"""

import json
import math
import pathlib
import re
import sys
import time
import urllib.parse
import urllib.request

TOP = pathlib.Path(__file__).parents[2]
# Labels that say how Prometheus came by a series; the test has sql_exporter's under another cluster's name.
HOW_IT_CAME = ("job", "instance", "server", "cluster_name")
PHYSICAL = re.compile(r"paxoskv_(failover|schemas|standby|wal)_")


def ask(url: str, path: str, **arguments: object) -> list:
    with urllib.request.urlopen(f"{url}/api/v1/{path}?{urllib.parse.urlencode(arguments)}") as answer:
        data = json.load(answer)["data"]
    return data["result"] if isinstance(data, dict) else data


def said(ok: bool, what: str, why: str = "") -> bool:
    print(("ok - " if ok else "not ok - ") + what)
    if not ok and why:
        print("    " + why)
    return ok


# ---------------------------------------------------------------- exporters


def series_of(url: str, job: str) -> set[tuple]:
    """Those of now: a node that led for a moment had more, which one exporter may have missed."""
    found = [one["metric"] for one in ask(url, "query", query=f'{{__name__=~"paxoskv_.+", node_id="1", job="{job}", cluster_name!="second"}}')]
    return {tuple(sorted(one.items() - {name: one.get(name) for name in HOW_IT_CAME}.items())) for one in found}


def exporters_agree(url: str) -> bool:
    one, other = series_of(url, "paxoskv"), series_of(url, "sql")
    different = sorted(dict(series)["__name__"] for series in one ^ other)
    return said(len(one) > 100 and one == other, f"postgres_exporter and sql_exporter give the same {len(one)} series", str(different))


def check_exporters(url: str, physical: bool) -> bool:
    """Each cluster has only the metrics of its own mode."""
    good = exporters_agree(url)
    names = ask(url, "label/__name__/values", **{"match[]": '{__name__=~"paxoskv_.+", job="paxoskv"}'})
    metrics = {re.sub("_(bucket|sum|count)$", "", name) for name in names}
    manual = (TOP / "docs/reference/metrics.md").read_text()
    named = {name for name in re.findall(r"^\| `(paxoskv_\w+)", manual, re.MULTILINE) if bool(PHYSICAL.match(name)) == physical}
    good &= said(bool(named) and named <= metrics, "the manual's metrics exist", ", ".join(sorted(named - metrics)))
    known = metrics | {"paxoskv_certificate_end_timestamp_seconds"}
    used = (TOP / "monitoring/paxoskv.rules.yml").read_text() + (TOP / "monitoring/grafana-dashboard.json").read_text()
    unknown = {name for name in re.findall(r"\bpaxoskv_[a-z_]+", used) if re.sub("_(bucket|sum|count)$", "", name) not in known}
    unknown = {name for name in unknown if bool(PHYSICAL.match(name)) == physical}
    return good & said(not unknown, "alerts and dashboard use metrics that there are", ", ".join(sorted(unknown)))


# ---------------------------------------------------------------- the dashboard


def curves(url: str, target: dict, seconds: int) -> list[dict]:
    """What Grafana would get for one query of a panel."""
    expression = target["expr"].replace("$cluster", "local").replace("$__rate_interval", "20s")
    if target["instant"]:
        return [{"metric": one["metric"], "values": [one["value"]]} for one in ask(url, "query", query=expression)]
    now = time.time()
    found = ask(url, "query_range", query=expression, start=now - seconds, end=now, step=max(2, seconds // 200))
    return [one for one in found if any(math.isfinite(float(value)) for _, value in one["values"])]


def dashboard() -> list[dict]:
    return json.loads((TOP / "monitoring/grafana-dashboard.json").read_text())["panels"]


def check_dashboard(url: str, physical: bool) -> bool:
    good = True
    for panel in dashboard():
        if panel["type"] == "row" or bool(PHYSICAL.search(panel["targets"][0]["expr"])) != physical:
            continue
        empty = [target["expr"] for target in panel["targets"] if not curves(url, target, 30)]
        good &= said(not empty, f"panel \"{panel['title']}\" has curves", "; ".join(empty))
    return good


def named(labels: dict[str, str], legend: str) -> str:
    return re.sub(r"{{(\w+)}}", lambda label: labels.get(label[1], "?"), legend)


def draw(url: str, file: str) -> None:
    import matplotlib  # type: ignore  # pylint: disable=import-outside-toplevel

    matplotlib.use("Agg")
    from matplotlib import pyplot  # pylint: disable=import-outside-toplevel

    panels = dashboard()
    height = max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in panels)
    figure = pyplot.figure(figsize=(24, height * 0.55))
    for panel in panels:
        place = panel["gridPos"]
        box = (place["x"] / 24 + 0.02, 1 - (place["y"] + place["h"] - 0.9) / height, place["w"] / 24 - 0.03, (place["h"] - 2) / height)
        if panel["type"] == "row":
            figure.text(0.005, 1 - (place["y"] + 0.8) / height, panel["title"], fontsize=16, weight="bold")
            continue
        found = [(one, target["legendFormat"]) for target in panel["targets"] for one in curves(url, target, 600)]
        names = [named(one["metric"], legend) for one, legend in found]
        if panel["type"] == "stat":
            last = [f"{float(one['values'][-1][1]):.4g} {name}" for (one, _), name in zip(found, names)]
            figure.text(box[0], box[1] + box[3] / 2, panel["title"] + "\n" + "\n".join(last), fontsize=13)
            continue
        axes = figure.add_axes(box)
        for (one, _), name in zip(found, names):
            axes.plot([t - time.time() for t, _ in one["values"]], [float(value) for _, value in one["values"]], label=name)
        axes.set_title(f"{panel['title']} ({panel['fieldConfig']['defaults'].get('unit', '')})", fontsize=11)
        axes.legend(fontsize=7, loc="upper left")
    figure.savefig(file, dpi=60)


# ---------------------------------------------------------------- an hour without a fault


def check_quiet(url: str, minutes: str, restarts: str) -> bool:
    """Also says which alerts were near, with the number of times that the rule held."""
    writes = ask(url, "query", query=f'sum(increase(paxoskv_call_duration_seconds_count{{job="paxoskv", kind="put", outcome="done"}}[{minutes}m]))')
    count = float(writes[0]["value"][1]) if writes else 0
    good = said(count > 600 * int(minutes), f"a load of {count / 60 / int(minutes):.0f} writes a second")
    seen: dict[str, list[str]] = {"firing": [], "pending": []}
    for one in ask(url, "query", query=f"count_over_time(ALERTS[{minutes}m])"):
        labels = {name: value for name, value in one["metric"].items() if name not in ("__name__", "alertname", "alertstate", "severity")}
        seen[one["metric"]["alertstate"]].append(f"{one['metric']['alertname']} {labels}: {one['value'][1]} times")
    for line in seen["pending"]:
        print("  near: " + line)
    return good & said(not seen["firing"], f"no alert fires in {minutes} minutes with {restarts} restarts", "; ".join(seen["firing"]))


def main() -> None:
    url, what = sys.argv[1:3]
    if what == "exporters":
        sys.exit(not check_exporters(url, False))
    if what == "dashboard":
        sys.exit(not check_dashboard(url, False))
    if what == "physical":
        sys.exit(not check_exporters(url, True) & check_dashboard(url, True))
    if what == "quiet":
        sys.exit(not check_quiet(url, *sys.argv[3:5]))
    if what == "draw":
        draw(url, sys.argv[3])
    if what == "value":
        print(" ".join(one["value"][1] for one in ask(url, "query", query=sys.argv[3])))


if __name__ == "__main__":
    main()
