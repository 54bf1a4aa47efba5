// The application of docs/guides/in-your-code.md, with a limit of 10.
import express from "express";
import { rateLimit } from "express-rate-limit";
import { SubakStore } from "subak-client/express-rate-limit";

const store = new SubakStore({ nodes: process.env.NODES, fail: "open", timeoutMs: process.env.TIMEOUT * 1000 });

express()
  .use(rateLimit({ limit: 10, windowMs: 3_600_000, store }))
  .get("/", (_request, response) => response.send("hello"))
  .listen({ port: process.argv[2], host: "127.0.0.1", backlog: 4096 });
