// This file loads the client with require, and the test suites load it with import.
const express = require("express");
const { rateLimit } = require("express-rate-limit");
const { SubakStore } = require("subak-client/express-rate-limit");

const store = new SubakStore({ nodes: process.env.NODES, fail: "closed", timeoutMs: 30_000 });

express()
  .use(rateLimit({ limit: 100, windowMs: 60_000, keyGenerator: (request) => request.get("X-User"), store }))
  .get("/", (_request, response) => response.send("hello"))
  .listen(process.argv[2], "127.0.0.1");
