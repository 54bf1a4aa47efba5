package llm

import "strings"

// This file classifies the POST requests for objects that a provider stores. They name no model.

// inCollection reports whether a path is that of one of the collections, or lies below it.
func inCollection(path string, names ...string) bool {
	rest := strings.TrimPrefix(strings.TrimPrefix(path, "/openai"), "/v1")
	for _, name := range names {
		if tail, ok := strings.CutPrefix(rest, name); ok && (tail == "" || tail[0] == '/') {
			return plainPath(path)
		}
	}
	return false
}

// onlyStores reports whether a request just edits a conversation or a stored completion. The path alone
// does not show that, because other servers run inference at the same paths.
func onlyStores(path string, body []byte) bool {
	if !inCollection(path, "/conversations") && !namesStoredCompletion(path) {
		return false
	}
	p := parser{text: body}
	p.space()
	if p.next() != '{' {
		return len(body) == 0
	}
	for more := p.open('}'); more; more = p.comma('}') {
		key, _ := p.key()
		p.need(string(key) == "metadata" || string(key) == "items")
		p.value(nil, 1)
	}
	p.space()
	return !p.failed && p.at == len(body)
}

// namesStoredCompletion reports whether a path lies below /chat/completions, as /chat/completions/ID does.
func namesStoredCompletion(path string) bool {
	dir, id := cutLast(path)
	return id != "" && plainPath(path) && inCollection(dir, "/chat/completions")
}

// PaidWithoutModel reports whether a provider may charge for a request to this path that names no model,
// and that therefore cannot have a price.
func PaidWithoutModel(path string) bool {
	if strings.HasSuffix(strings.TrimSuffix(path, "/"), "/videos") {
		return false // the provider would use its default model, so omitting the name would avoid the price
	}
	return inCollection(path, "/vector_stores", "/containers", "/videos", "/fine_tuning/jobs")
}
