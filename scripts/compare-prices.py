"""compare-prices.py TABLE PRICED: price recorded responses with LiteLLM, and list those that differ.

`make suite NAME=prices` writes PRICED, and runs this script without a network. LiteLLM gets the same
table entry as Subak, and parses each response itself. A stream is first merged into one response.
"""

import collections
import json
import sys
import warnings
from collections.abc import Iterable
from typing import Any, TextIO

import litellm
from litellm.types.llms.openai import ResponsesAPIResponse

Object = dict[str, Any]


def merged(objects: Iterable[Object | None]) -> Object:
    return {k: v for o in objects if o for k, v in o.items() if v is not None}


def parse(path: str, events: list[Object]) -> tuple[Any, str | None] | None:
    """Return LiteLLM's response object and the service tier, or None for another API."""
    last = merged(events)
    if path.endswith("/responses"):
        body = last.get("response", last)
        return ResponsesAPIResponse(**body), body.get("service_tier")
    if path.endswith("/embeddings"):
        return litellm.EmbeddingResponse(usage=litellm.Usage(**last["usage"])), None
    if path.endswith("/completions"):
        choices = [c.get("message") or c.get("delta") for e in events for c in e.get("choices") or []]
        message = {"content": "", "annotations": merged(choices).get("annotations")}
        usage = last.get("usage") or last["x_groq"]["usage"]
        return litellm.ModelResponse(choices=[{"message": message}], usage=usage), last.get("service_tier")
    tier = None
    if path.endswith("/messages"):
        stated = merged(e.get("message", e).get("usage") for e in events)
        usage = litellm.AnthropicConfig().calculate_usage(stated, None, speed=stated.get("speed"))
    elif "/converse" in path:
        usage = litellm.AmazonConverseConfig()._transform_usage(last["usage"])
        tier = last.get("serviceTier", {}).get("type")
    elif path.lower().endswith("generatecontent"):
        gemini = litellm.VertexGeminiConfig
        usage = gemini._calculate_usage(last)
        grounding = merged(c.get("groundingMetadata") for e in events for c in e.get("candidates", []))
        usage.prompt_tokens_details.web_search_requests = gemini._calculate_web_search_requests([grounding])
        stated = last["usageMetadata"]
        tier = stated.get("serviceTier") or stated.get("trafficType", "").lower().removeprefix("on_demand_")
    else:
        return None
    return litellm.ModelResponse(usage=usage), tier


def compare(call: Object) -> str:
    if not call["price"]:
        return "model is not in the table"
    model = call["price"]["Name"]
    parsed = parse(call["path"], call["events"])
    if not parsed:
        return "API is not compared"
    response, tier = parsed
    response.model = model
    provider = litellm.model_cost[model]["litellm_provider"].split("-")[0].removesuffix("_converse")
    theirs = litellm.completion_cost(response, model=model, custom_llm_provider=provider, service_tier=tier)
    if abs(theirs - float(call["usd"])) < 1e-9:
        return "equal"
    usage = {k: v for k, v in call["usage"].items() if v and (k != "Delegate" or v["Output"] + v["ImageOutput"])}
    print(call["name"], model, f"Subak {call['usd']} LiteLLM {theirs:.9f}", json.dumps(usage), sep="\t")
    return "different"


def main(table: TextIO, priced: TextIO) -> None:
    warnings.simplefilter("ignore")
    litellm.suppress_debug_info = True
    litellm.model_cost.clear()
    litellm.model_cost.update({name: entry for name, entry in json.load(table).items() if isinstance(entry, dict)})
    counts: collections.Counter[str] = collections.Counter()
    for call in map(json.loads, priced):
        try:
            counts[compare(call)] += 1
        except Exception as error:  # LiteLLM raises the base class
            print(call["name"], repr(error)[:200], sep="\t")
            counts["LiteLLM failed"] += 1
    print(dict(counts))


if __name__ == "__main__":
    with open(sys.argv[1]) as table, open(sys.argv[2]) as priced:
        main(table, priced)
