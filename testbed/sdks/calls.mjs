// Makes the calls of a plan with an official SDK, as an application would, and prints the result
// of each. The plan is JSON in the file that the first argument names; see client_test.go.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { provider, calls } = JSON.parse(readFileSync(process.argv[2], "utf8"));

const ask = {
  async openai(SDK, call, options, request) {
    const chat = new SDK({ ...options, baseURL: `${call.url}/v1` }).chat.completions;
    if (!call.stream) {
      return (await chat.create(request)).choices[0].message.content;
    }
    let text = "";
    // Without stream_options every chunk has a choice, and most applications rely on that.
    for await (const chunk of await chat.create({ ...request, stream: true })) {
      text += chunk.choices[0].delta.content ?? "";
    }
    return text;
  },
  async anthropic(SDK, call, options, request) {
    const { messages } = new SDK({ ...options, baseURL: call.url });
    const message = await (call.stream ? messages.stream(request).finalMessage() : messages.create(request));
    return message.content[0].text;
  },
}[provider];
const { default: SDK } = await import({ openai: "openai", anthropic: "@anthropic-ai/sdk" }[provider]);

async function make(call) {
  await sleep(call.atMs);
  const result = { attempts: 0, status: 200 };
  // This only records the attempts. Retries and timeouts are the SDK's defaults.
  const counted = (...args) => {
    const answer = fetch(...args);
    if (++result.attempts === 1) {
      answer
        .then(
          (r) => r.status,
          (error) => error.cause?.code ?? error.name,
        )
        .then((first) => (result.first = String(first)));
    }
    return answer;
  };
  const request = {
    model: "model-a",
    max_tokens: call.output,
    messages: [{ role: "user", content: "the ".repeat(call.prompt) }],
  };
  const began = performance.now();
  try {
    result.output = (await ask(SDK, call, { apiKey: call.key, fetch: counted }, request)).length / "the ".length;
  } catch (error) {
    Object.assign(result, { status: error.status ?? 0, kind: error.constructor.name, message: error.message });
  }
  return { ...result, tookMs: Math.round(performance.now() - began) };
}

// Node's first fetch loads its HTTP client, which must not count as gateway latency. This warm-up request has no key.
await (await fetch(calls[0].url)).text();

console.log(JSON.stringify(await Promise.all(calls.map(make))));
