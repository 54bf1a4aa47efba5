import os
import sys

from flask import Flask, request
from flask_limiter import Limiter

import subak.limits

app = Flask(__name__)
app.register_error_handler(subak.UnavailableError, lambda error: (str(error), 503))
limiter = Limiter(
    lambda: request.headers["X-User"],
    app=app,
    headers_enabled=True,
    storage_uri=f"subak://{os.environ['NODES']}?fail=closed&timeout=30",
)


@app.get("/")
@limiter.limit("100/minute")
def hello():
    return "hello"


app.run("127.0.0.1", int(sys.argv[1]))
