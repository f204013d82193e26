"""An S3 server for the tests of uploads: moto, which keeps objects in memory and verifies signatures.

    s3_server.py PORT KEY SECRET

It has the buckets `video` and `locked`; the second has versions and Object Lock. Two more routes need no signature, and
show a test what is stored: `/_keys/BUCKET` lists the keys, and `/_object/BUCKET/KEY` returns an object.
"""

import json
import sys

from moto import settings
from moto.core import DEFAULT_ACCOUNT_ID
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import create_backend_app
from moto.s3.models import s3_backends
from werkzeug.serving import run_simple
from werkzeug.wrappers import Request, Response

REGION = "us-east-1"
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}


def require_signatures(key, secret):
    iam = iam_backends[DEFAULT_ACCOUNT_ID]["aws"]
    iam.create_user(REGION, "weft")
    iam.put_user_policy("weft", "s3", json.dumps(POLICY))
    access_key = iam.create_access_key("weft")
    access_key.access_key_id = key
    access_key.secret_access_key = secret
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0


def serve(port):
    s3 = s3_backends[DEFAULT_ACCOUNT_ID]["aws"]
    s3.create_bucket("video", REGION)
    s3.create_bucket("locked", REGION).object_lock_enabled = True
    s3.put_bucket_versioning("locked", "Enabled")
    moto = create_backend_app("s3")

    @Request.application
    def route(request):
        # moto would sign a plus sign in a query as it is, and S3 signs the space that it stands for.
        request.environ["QUERY_STRING"] = request.environ["QUERY_STRING"].replace("+", "%20")
        match request.path.split("/", 3):
            case ["", "_keys", bucket]:
                return Response("\n".join(list(s3.get_bucket(bucket).keys)))
            case ["", "_object", bucket, key]:
                return Response(s3.get_object(bucket, key).value)
            case _:
                return moto

    run_simple("127.0.0.1", port, route, threaded=True)


if __name__ == "__main__":
    port, key, secret = sys.argv[1:]
    require_signatures(key, secret)
    serve(int(port))
