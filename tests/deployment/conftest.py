"""The private network, and a Kubernetes API server without controllers or kubelets."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import OWN_ADDRESS, PUBLIC_ADDRESS
from jobs import running_checks
from kit.commands import attempt, run
from kit.processes import Processes
from kit.waiting import wait


@pytest.fixture(scope="session", autouse=True)
def network() -> None:
    assert os.getpid() == 1 and "PROVIDERS" in os.environ, "run these checks with tests/deployment/run"
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    Path("/run/hosts").write_text("127.0.0.1 localhost\n")
    run("mount", "--bind", "/run/hosts", "/etc/hosts")
    run("ip", "link", "set", "lo", "up")
    # Set a fixed MAC address; otherwise the bridge changes it as ports are added.
    run("ip", "link", "add", "nodes", "up", "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "addr", "add", f"{OWN_ADDRESS}/16", "dev", "nodes")
    run("ip", "addr", "add", f"{PUBLIC_ADDRESS}/32", "dev", "nodes")


@pytest.fixture
def servers() -> Iterator[Processes]:
    with Processes() as started:
        yield started


@pytest.fixture(scope="session")
def kubernetes() -> Iterator[None]:
    run("openssl", "genrsa", "-out", "/run/accounts.key", "2048")
    Path("/run/tokens").write_text("token,admin,1,system:masters\n")
    with Processes() as started:
        started.start("etcd", "--data-dir=/run/etcd", "--logger=zap", "--log-level=error")
        started.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--cert-dir=/run",
            f"--advertise-address={OWN_ADDRESS}",
            "--authorization-mode=RBAC",
            "--token-auth-file=/run/tokens",
            "--service-account-key-file=/run/accounts.key",
            "--service-account-signing-key-file=/run/accounts.key",
            "--service-account-issuer=https://localhost",
            "--service-cluster-ip-range=10.88.0.0/24",
        )
        server = [f"--server=https://{OWN_ADDRESS}:6443", "--certificate-authority=/run/apiserver.crt"]
        run("kubectl", "config", "set-cluster", "test", *server)
        run("kubectl", "config", "set-credentials", "test", "--token=token")
        run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=test")
        run("kubectl", "config", "use-context", "test")
        wait("the API server", lambda: attempt("kubectl", "get", "namespace", "default").returncode == 0)
        with running_checks():
            yield
