#!/usr/bin/python3 -B
"""Tries with promtool what the dashboard's first row shows when nodes are gone.

panels.py DIRECTORY     for promtool's input
"""

import pathlib
import subprocess
import sys

import yaml  # type: ignore
from live import dashboard, said


def node(node_id: int, leader_id: int, minutes: int) -> list[dict[str, str]]:
    """A node that lives for so many of ten minutes.  sql_exporter goes on giving its last numbers."""
    labels = f'cluster_name="a", node_id="{node_id}"'
    role = "leader" if node_id == leader_id else "follower"
    read_at = " ".join(str(60 * min(minute, minutes)) for minute in range(11))
    return [
        {"series": f"paxoskv_node_read_timestamp_seconds{{{labels}}}", "values": read_at},
        {"series": f"paxoskv_node_leader_id{{{labels}}}", "values": f"{leader_id}x10"},
        {"series": f'paxoskv_role_active{{{labels}, role="{role}"}}', "values": "1x10"},
    ]


def shows(what: str, title: str, series: list[dict[str, str]], expected: dict[str, int]) -> bool:
    """The panel has these values by their labels after ten minutes."""
    query = next(panel for panel in dashboard() if panel["title"] == title)["targets"][0]["expr"].replace("$cluster", "a")
    samples = [{"labels": labels, "value": value} for labels, value in expected.items()]
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [{"expr": query, "eval_time": "10m", "exp_samples": samples}]}
    path = pathlib.Path(sys.argv[1]) / "panel.yaml"
    path.write_text(yaml.safe_dump({"tests": [test]}))
    run = subprocess.run(["promtool", "test", "rules", str(path)], capture_output=True, text=True, check=False)
    return said(run.returncode == 0, f'panel "{title}" {what}', run.stdout + run.stderr)


def main() -> None:
    leader_dead = node(1, 1, 5) + node(2, 2, 10) + node(3, 2, 10)
    majority_dead = node(1, 1, 5) + node(2, 1, 5) + node(3, 0, 10)
    good = shows("names the new leader", "Leader", leader_dead, {'{leader="2"}': 2})
    good &= shows("names none that only dead nodes follow", "Leader", majority_dead, {})
    good &= shows("has no dead leader", "Role of each node", leader_dead, {'{node_id="2"}': 3, '{node_id="3"}': 2})
    good &= shows("counts the living", "Nodes reporting", majority_dead, {"{}": 1})
    good &= shows("says 0 when there are no numbers", "Nodes reporting", [], {"{}": 0})
    sys.exit(not good)


if __name__ == "__main__":
    main()
