package llm

import (
	"bytes"
	"encoding/json"
)

// Tools is a set of the provider's tools that have a fee of their own.
type Tools uint8

// The tools with a fee.
const (
	WebSearch Tools = 1 << iota
	MapSearch
	FileSearch
	CodeInterpreter
)

// tools consumes a request's list of tools, and notes those with a fee. Google also accepts a single
// tool without the list.
func (r *requestParser) tools(key []byte) {
	if r.next() != '[' {
		r.tool(key)
		return
	}
	for more := r.open(']'); more; more = r.comma(']') {
		r.tool(key)
	}
}

// tool consumes one tool. Gemini names it by a key, and the other APIs by its type.
func (r *requestParser) tool(listKey []byte) {
	if r.next() != '{' {
		r.value(listKey, 2)
		return
	}
	for more := r.open('}'); more; more = r.comma('}') {
		name, weight := r.key()
		from := r.at
		r.weight += weight
		r.value(name, 3)
		if name = unescaped(name); !r.failed && string(name) == "type" && r.text[from] == '"' {
			name = unescaped(r.text[from+1 : r.at-1])
		}
		r.req.Tools |= toolNamed(name)
	}
}

// unescaped returns the text of a valid JSON string that is given without its quotes.
func unescaped(written []byte) []byte {
	if bytes.IndexByte(written, '\\') < 0 {
		return written
	}
	var text string
	_ = json.Unmarshal([]byte(`"`+string(written)+`"`), &text)
	return []byte(text)
}

func toolNamed(name []byte) Tools {
	switch string(name) {
	case "google_search", "googleSearch", "google_search_retrieval", "googleSearchRetrieval":
		return WebSearch
	case "google_maps", "googleMaps":
		return MapSearch
	case "code_interpreter":
		return CodeInterpreter
	case "vector_store_ids": // only OpenAI's file_search has this key, and Gemini's has no fee
		return FileSearch
	}
	if bytes.HasPrefix(name, []byte("web_search")) { // the name may end in a version
		return WebSearch
	}
	return 0
}
