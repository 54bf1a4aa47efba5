package main

import (
	"maps"
	"reflect"

	"github.com/subak-io/subak/internal/model/api"
)

// limitAPITag groups the operations of the limit API, which has its own address and token.
const limitAPITag = "limit"

// addLimitAPI describes the limit API. Its handler has no Go types for JSON, so the schemas are
// written out here, and a test compares them with a real node.
func (s *apiSchema) addLimitAPI(paths object) {
	maps.Copy(s.schemas, limitCallSchemas())
	maps.Copy(s.schemas, limitAnswerSchemas())
	const jsonType, linesType = "application/json", "application/x-ndjson"
	content := func(mediaType string, schema object) object { return object{mediaType: object{"schema": schema}} }
	failure := s.value(reflect.TypeFor[api.Error]())
	addWith := func(path, id, summary string, body, response object) {
		paths[path] = object{"servers": []any{object{"url": "http://127.0.0.1:7900"}}, "post": object{
			"operationId": id, "summary": summary, "tags": []string{limitAPITag},
			"security":    []any{object{"limitToken": []any{}}, object{}},
			"requestBody": object{"required": true, "content": body},
			"responses": object{
				"200": object{"description": "The answer, which may be a refusal.", "content": response},
				"default": object{
					"description": "An error: 400 for an invalid call, 401 or 403 if it is not allowed, 404 for an unknown name, 503 if another node should be tried.",
					"content":     content(jsonType, failure),
				},
			},
		}}
	}
	add := func(path, id, summary string, body, response object) {
		addWith(path, id, summary, content(jsonType, body), content(jsonType, response))
	}
	key := schemaRef("LimitCall")
	budget := schemaRef("BudgetCall")
	answer := schemaRef("LimitAnswer")
	list := object{"type": "array", "minItems": 1, "maxItems": 32, "items": object{"oneOf": []any{key, budget}}}
	add("/v1/limit", "limit", "Spend from a key limit or a budget, or from all in a list or none",
		object{"oneOf": []any{key, budget, list}}, object{"oneOf": []any{answer, schemaRef("LimitAnswers")}})
	addWith("/v1/batch", "limitBatch", "Make up to 256 independent calls to /v1/limit",
		content(linesType, described("string", "One body for /v1/limit on each line, without a wait. More than 256 lines or 64 KiB get the status 413.")),
		content(linesType, described("string", "Each line is a JSON list of the answers that have become ready. An answer has index (its call's line, from 0), and the status and body that /v1/limit would return.")))
	add("/v1/settle", "settleHold", "End a hold", schemaRef("SettleCall"), schemaRef("HoldAnswer"))
	add("/v1/renew", "renewHold", "Extend a hold", schemaRef("RenewCall"), schemaRef("HoldAnswer"))
	add("/v1/refund", "refundLimit", "Give units back to a key", schemaRef("RefundCall"), answer)
	add("/v1/reset", "resetLimit", "Set a key's count to 0, and end its ban", schemaRef("ResetCall"), answer)
	add("/v1/block", "blockLimit", "Refuse a key for some time", schemaRef("BlockCall"), answer)
}

func schemaRef(name string) object { return object{"$ref": "#/components/schemas/" + name} }

func described(kind, about string) object {
	if kind == "integer" {
		return object{"type": kind, "format": "int64", "description": about}
	}
	return object{"type": kind, "description": about}
}

// objectOf returns the schema of an object with the properties of all groups.
func objectOf(required []string, groups ...object) object {
	properties := object{}
	for _, group := range groups {
		maps.Copy(properties, group)
	}
	return object{"type": "object", "required": required, "properties": properties}
}

func limitCallSchemas() object {
	texts := func(about string) object {
		text := object{"type": "string"}
		return object{"description": about, "oneOf": []any{text, object{"type": "array", "items": text}}}
	}
	named, key := []string{"name", "key"}, object{
		"name":          described("string", "The name of a key limit, or any other name if limit is given."),
		"key":           texts("The key, or its parts if the limit's per has several."),
		"plan":          described("string", "The key's plan in a configured limit."),
		"limit":         texts("The amounts, such as 5/min, for a name that is not configured."),
		"window":        object{"type": "string", "enum": []string{"fixed", "sliding"}, "description": "The window of a stated limit. Default fixed."},
		"count_refused": described("boolean", "Count beyond a stated limit with one fixed window."),
	}
	spend := object{
		"cost": described("integer", "The units to spend. 0 only looks. Default 1."),
		"wait": described("string", "How long the call may wait for its turn, such as 10s."),
	}
	hold, ttl := object{"hold": described("string", "The hold from an answer.")}, object{"ttl": described("string", "The time until the hold expires. Default 30s.")}
	return object{
		"LimitCall": objectOf(named, key, spend, ttl, object{"estimate": described("boolean", "Take a hold, to be settled with the true cost.")}),
		"BudgetCall": objectOf([]string{"budget"}, spend, object{
			"budget": described("string", "The name of a budget."),
			"class":  described("string", "Required if the budget has several classes."),
			"tenant": described("string", "The tenant's name."),
		}),
		"SettleCall": objectOf([]string{"hold"}, hold, object{
			"cost":   described("integer", "The true cost. Without cost or status, what was charged stays."),
			"status": described("integer", "The HTTP status of the work, for a limit with count_status."),
		}),
		"RenewCall": objectOf([]string{"hold"}, hold, ttl),
		"RefundCall": objectOf(named, key, object{
			"cost": described("integer", "The units to give back. Default 1."),
			"id":   described("string", "Calls with the same id refund once."),
		}),
		"ResetCall": objectOf(named, key),
		"BlockCall": objectOf([]string{"name", "key", "ttl"}, key, object{
			"ttl":  described("string", "How long the block lasts, such as 15m."),
			"used": described("integer", "With count_refused, the count to set. Default: the limit plus 1."),
		}),
	}
}

func limitAnswerSchemas() object {
	figures := object{
		"limit":     described("integer", "The units in a period, or -1 for no limit."),
		"used":      described("integer", "The units used, including this call."),
		"remaining": described("integer", "The units left, or -1 if unlimited or unknown."),
		"reset_ms":  described("integer", "The time until the count is 0 again, or until an operator's block ends."),
	}
	verdict := object{
		"allowed":        described("boolean", "Whether the work may go ahead."),
		"retry_after_ms": described("integer", "When a refused call may pass, or -1 if waiting does not help."),
	}
	return object{
		"LimitAmount": objectOf([]string{"amount", "limit", "used", "remaining", "reset_ms"}, figures, object{"amount": described("string", "Such as 3/min, or 2 concurrent.")}),
		"LimitAnswer": objectOf([]string{"allowed", "limit", "used", "remaining", "reset_ms", "retry_after_ms", "amounts"}, verdict, figures, object{
			"amounts":           object{"type": "array", "items": schemaRef("LimitAmount")},
			"cause":             described("string", "Why the call was refused."),
			"nodes_unreachable": described("boolean", "Set if the call was refused because only the reachable nodes' part of the amount is available."),
			"hold":              described("string", "The hold that the call took, for /v1/settle and /v1/renew."),
			"ttl_ms":            described("integer", "The time until that hold expires."),
		}),
		"LimitAnswers": objectOf([]string{"allowed", "retry_after_ms", "results"}, verdict, object{"results": object{"type": "array", "items": schemaRef("LimitAnswer")}}),
		"HoldAnswer":   objectOf([]string{"open"}, object{"open": described("boolean", "Whether the hold was still open.")}),
	}
}
