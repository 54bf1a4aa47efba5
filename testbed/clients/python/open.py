"""A Flask application that fails open, with a limit of 10."""

import os
import sys

from flask import Flask
from flask_limiter import Limiter
from werkzeug.serving import BaseWSGIServer

import subak.limits

app = Flask(__name__)
app.add_url_rule("/", "hello", lambda: "hello")
app.register_error_handler(subak.ExhaustedError, lambda _: ("busy", 503))  # any other error stays a 500
uri = f"subak://{os.environ['NODES']}?fail=open&timeout={os.environ['TIMEOUT']}"
Limiter(lambda: "everyone", app=app, default_limits=["10/hour"], storage_uri=uri)
BaseWSGIServer.request_queue_size = 4096
app.run("127.0.0.1", int(sys.argv[1]))
