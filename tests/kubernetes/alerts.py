"""Checks the scrape targets of a rendered chart, read from standard input, against the alert rules.

usage: alerts.py RULES PROMTOOL      With an empty PROMTOOL, the rules are not evaluated.
"""
import json
import re
import subprocess
import sys
import tempfile

import yaml

rules, promtool = sys.argv[1:]
objects = {(found["kind"], found["metadata"]["name"]): found for found in yaml.safe_load_all(sys.stdin) if found}
groups = json.loads(objects["ConfigMap", "domicile-targets"]["data"]["targets.json"])
assert objects["ScrapeConfig", "domicile"]["spec"]["staticConfigs"] == groups
(group,) = groups
nodes = sum(found["spec"]["replicas"] for (kind, _), found in objects.items() if kind == "StatefulSet")
assert len(set(group["targets"])) == nodes

with open(rules) as file:
    expressions = " ".join(rule["expr"] for part in yaml.safe_load(file)["groups"] for rule in part["rules"])
assert set(re.findall(r"\bjob\s*[=!~]+\s*\"[^\"]*\"", expressions)) == {f'job="{group["labels"]["job"]}"'}

if promtool:
    labels = ",".join(f'{name}="{value}"' for name, value in group["labels"].items())
    test = {
        "interval": "1m",
        "input_series": [{"series": f'up{{{labels},instance="{target}"}}', "values": "0 0 0 0"}
                         for target in group["targets"]],
        "promql_expr_test": [{"expr": 'count(ALERTS{alertname="DomicileNodeDown",alertstate="firing"})',
                              "eval_time": "3m", "exp_samples": [{"labels": "{}", "value": nodes}]}],
    }
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [rules], "tests": [test]}, file)
        file.flush()
        subprocess.run([promtool, "test", "rules", file.name], check=True)
else:
    print("| promtool is missing, so the alert rules were not evaluated")
