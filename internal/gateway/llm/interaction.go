package llm

import "github.com/subak-io/subak/internal/base/jsonscan"

// This file reads the searches of Gemini's interactions. The usage states their number by tool. If it
// does not, as in a stream that is cut, the queries in the steps are counted.

// toolUse is a step of an interaction, a delta of a step, or an entry of the usage's list of tools.
type toolUse struct {
	tool  groundingTool
	count int64
}

type groundingTool uint8

const (
	noGrounding groundingTool = iota
	googleSearch
	googleMaps
)

func (x *extrasReader) foundInInteraction(path, value []byte) bool {
	switch string(path) {
	case ".steps.type", ".outputs.type", ".step.type", ".delta.type":
		switch string(value) {
		case "google_search_call":
			x.toolUse.tool = googleSearch
		case "google_maps_call":
			x.toolUse.tool = googleMaps
		case "url_context_call", "code_execution_call", "file_search_call", "retrieval_call", "mcp_server_tool_call":
			x.otherTools = true
		}
	case ".steps.arguments.queries", ".outputs.arguments.queries", ".delta.arguments.queries":
		x.toolUse.count++
	case ".usage.grounding_tool_count.type":
		switch string(value) {
		case "google_search":
			x.toolUse.tool = googleSearch
		case "google_maps":
			x.toolUse.tool = googleMaps
		default:
			x.otherTools = true
			x.unknown("tool:" + string(value))
		}
	case ".usage.grounding_tool_count.count":
		x.toolUse.count = max(jsonscan.Amount(value), 0)
	default:
		return false
	}
	return true
}

// endToolUse adds the object that has just ended to the count of its tool.
func (x *extrasReader) endToolUse(to *occurrences, search, maps int) {
	switch use := x.toolUse; use.tool {
	case googleSearch:
		to[search] = min(to[search]+use.count, jsonscan.AmountMax)
	case googleMaps:
		to[maps] = min(to[maps]+use.count, jsonscan.AmountMax)
	}
	x.toolUse = toolUse{}
}
