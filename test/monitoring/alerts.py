#!/usr/bin/python3
"""Tries the alerts with promtool: on what test/monitoring/record has seen of real faults, and on some made-up series.

Prints a line for each case, in the form of "ok - ...".  The other argument is a directory for promtool's input.
"""

import pathlib
import re
import subprocess
import sys

import yaml  # type: ignore

HERE = pathlib.Path(__file__).parent
TOP = HERE.parents[1]
RULES = TOP / "monitoring" / "paxoskv.rules.yml"
# What an administrator replaces by the address of his manual.
MANUAL = "https://example.org/paxoskv/"
# Which alerts ever fired, and which still do at the end.
EVER = 'max by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1d])) > bool 0'
AT_THE_END = 'max by (alertname) (ALERTS{alertstate="firing"})'


def said(ok: bool, what: str, why: str = "") -> bool:
    print(("ok - " if ok else "not ok - ") + what)
    for line in why.splitlines() if not ok else []:
        print("    " + line)
    return ok


def length(series: dict) -> int:
    """How many values promtool makes of the notation: 7+0x3 is four, _x3 three."""
    count = 0
    for part in series["values"].split():
        value, _, repeated = part.partition("x")
        count += 1 if not repeated else int(repeated) + (value != "_")
    return count


def seconds(interval: str) -> int:
    return int(interval[:-1]) * {"s": 1, "m": 60, "h": 3600}[interval[-1]]


def expectation(expression: str, end: int, alerts: list[str]) -> dict:
    samples = [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts]
    return {"expr": expression, "eval_time": f"{end}s", "exp_samples": samples}


def try_alerts(name: str, case: dict, series: dict, directory: pathlib.Path) -> bool:
    end = (max(map(length, series["input_series"])) - 1) * seconds(series["interval"])
    test = {
        "interval": series["interval"],
        "input_series": series["input_series"],
        "promql_expr_test": [expectation(EVER, end, case["fires"]), expectation(AT_THE_END, end, case.get("stays", []))],
    }
    path = directory / f"{name}.yaml"
    whole = {"rule_files": [str(RULES)], "evaluation_interval": series["interval"], "tests": [test]}
    path.write_text(yaml.safe_dump(whole, width=1000000))
    run = subprocess.run(["promtool", "test", "rules", str(path)], capture_output=True, text=True, check=False)
    fires = ", ".join(case["fires"]) or "nothing"
    return said(run.returncode == 0, f"{name.replace('_', ' ')}: {fires} fires", run.stdout + run.stderr)


def anchors(page: pathlib.Path) -> set[str]:
    titles = [line.lstrip("#").strip().lower() for line in page.read_text().splitlines() if line.startswith("#")]
    return {"".join(c for c in title.replace(" ", "-") if c.isalnum() or c in "-_") for title in titles}


def unlinked(rules: list[dict]) -> list[str]:
    """The alerts whose link is no address of a place in the manual."""
    lost = []
    for rule in rules:
        address = rule["annotations"]["runbook_url"]
        page, _, anchor = address.removeprefix(MANUAL).partition("#")
        if not address.startswith(MANUAL) or anchor not in anchors(TOP / page):
            lost.append(f"{rule['alert']}: {address}")
    return lost


def check_own_address() -> bool:
    """By the manual's command."""
    command = re.search(r"sed -i '(s\|.*\|(.*)\|)'", (TOP / "docs/operating/monitoring.md").read_text())
    if not command:
        return said(False, "the manual says how to set the address of all links")
    changed = subprocess.run(["sed", command[1], RULES], capture_output=True, text=True, check=True).stdout
    links = [line for line in changed.splitlines() if "runbook_url:" in line]
    wrong = [line.strip() for line in links if f" {command[2]}/" not in line]
    return said(not wrong, "the manual's command sets the address of all links", "\n".join(wrong))


def main() -> None:
    directory = pathlib.Path(sys.argv[1])
    cases = yaml.safe_load((HERE / "alerts.yaml").read_text())
    rules = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
    fired = set()
    good = True
    for name, case in cases.items():
        recorded = HERE / "recorded" / f"{name}.yaml"
        series = case if "input_series" in case else yaml.safe_load(recorded.read_text())
        good &= try_alerts(name, case, series, directory)
        if series is not case:
            fired |= set(case["fires"])
    missing = {rule["alert"] for rule in rules} - fired
    good &= said(not missing, "each alert fires in a real fault", ", ".join(sorted(missing)))
    lost = unlinked(rules)
    good &= said(not lost, "each alert links to a place in the manual", "\n".join(lost))
    good &= check_own_address()
    sys.exit(0 if good else 1)


if __name__ == "__main__":
    main()
