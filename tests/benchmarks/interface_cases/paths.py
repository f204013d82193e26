"""The configuration and its lists."""

import json

from kit.waiting import wait

from .server import program_cost


def many_paths(server, count):
    paths = {f"shop{number}/door": {"maxReaders": 9} for number in range(count)}
    yield "Start", server.launch(paths=paths)
    yield "A page of `/v3/paths/list`", server.request_cost("api", "/v3/paths/list")
    yield "A page of `/v3/config/paths/list`", server.request_cost("api", "/v3/config/paths/list")
    yield "All of it", server.request_cost("api", f"/v3/config/paths/list?itemsPerPage={count}", runs=3)
    yield "`/metrics`", server.request_cost("metrics", "/metrics")
    yield "Add a path", server.cost(lambda run: server.call("POST", f"/v3/config/paths/add/new{run}", {}), runs=3)

    def reload(run):
        server.configure(paths=paths | {f"reloaded{run}": {}})
        wait("the reload", lambda: server.poll(f"/v3/config/paths/get/reloaded{run}"))

    yield "Reload", server.cost(reload, runs=1)
    if server.is_weft:
        with server.reading("api", "/cluster/live?paths=100&events=5", 1):
            yield "An open console, in %", server.share_of_core()
        yield "`weft config check`", program_cost(*server.program, "config", "check", server.folder / "weft.yml")
        yield "`weft config export`", server.command_cost("config", "export")
        imported = server.folder / "imported.yml"
        imported.write_text(json.dumps({"paths": {f"imported/{name}": keys for name, keys in paths.items()}}))
        yield "`weft config import`", server.command_cost("config", "import", "--merge", "--yes", imported)
