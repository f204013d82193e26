"""Stands in for the Job controller and the kubelet, so that `helm upgrade` runs the chart's checks."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp
from threading import Thread
from typing import Any

from harness import OWN_ADDRESS, environment
from kit.commands import attempt, run

# The output of each Job, by name.
LOGS: dict[str, str] = {}


@contextmanager
def running_checks() -> Iterator[None]:
    command = ["kubectl", "get", "jobs", "--watch", "--output-watch-events", '--output=jsonpath={@}{"\\n"}']
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:

        def follow() -> None:
            for event in map(json.loads, watch.stdout or []):
                if event["type"] == "ADDED" and event["object"]["metadata"]["name"].endswith(("-check", "-ready")):
                    execute(event["object"])

        thread = Thread(target=follow)
        thread.start()
        try:
            yield
        finally:
            watch.kill()
            thread.join()


def check_config(job: Any) -> subprocess.CompletedProcess[str]:
    name, template, folder = job["metadata"]["name"], job["spec"]["template"], Path(mkdtemp())
    (container,) = template["spec"]["containers"]
    (folder / "weft.yml").write_text(template["metadata"]["annotations"]["weft.yml"])
    secrets = Path(next(mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] == "secret"))
    secrets.mkdir(parents=True, exist_ok=True)
    (secrets / "cluster.key").write_text("0123456789abcdef" * 3)
    variables = [f"{key}={value}" for key, value in environment(container, f"{name}-abcde", OWN_ADDRESS).items()]
    return attempt("env", f"--chdir={folder}", *variables, "weft", *container["args"])


def check_ready(job: Any) -> subprocess.CompletedProcess[str]:
    spec = job["spec"]["template"]["spec"]
    account = f"--as=system:serviceaccount:default:{spec['serviceAccountName']}"
    return attempt("kubectl", account, *spec["containers"][0]["args"])


def execute(job: Any) -> None:
    name = job["metadata"]["name"]
    done = check_ready(job) if name.endswith("-ready") else check_config(job)
    LOGS[name] = done.stdout + done.stderr

    created = job["metadata"]["creationTimestamp"]
    conditions = ["FailureTarget", "Failed"] if done.returncode else ["SuccessCriteriaMet", "Complete"]
    status = {"startTime": created, "conditions": [{"type": kind, "status": "True"} for kind in conditions]}
    status |= {"failed": 1} if done.returncode else {"succeeded": 1, "completionTime": created}
    run(
        "kubectl",
        "patch",
        "job",
        name,
        "--subresource=status",
        "--type=merge",
        "--patch",
        json.dumps({"status": status}),
    )
