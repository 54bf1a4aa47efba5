package objects

import (
	"bytes"
	"net/http"
)

// item reads the members of an item of a response's input, and its closing brace.
//
// Some clients give items IDs of their own, and some shorten long IDs, which destroys the tag. Such an
// ID cannot be told from another team's, and the provider might look it up. So an item that brings
// its content is forwarded without the ID. Whatever counts as content, no unchecked ID passes.
func (r *jsonReader) item(depth int) bool {
	var notFound *Refusal
	hasContent, keptOne := false, false
	for more, end := true, r.at; more; {
		if r.peek() != '"' {
			return false
		}
		start, member := r.at, r.data[r.at:]
		isID := bytes.HasPrefix(member, []byte(`"id"`)) && bytes.HasPrefix(valueOf(member), []byte(`"`))
		hasContent = hasContent || isContent(member)
		kept := r.member(inItem, depth)
		if !kept && (!isID || r.refusal == nil || r.refusal.Status != http.StatusNotFound) {
			return false
		}
		previousEnd := end
		end = r.at
		more = r.take(',')
		switch {
		case kept:
			keptOne = true
			continue
		case keptOne: // with the comma before it
			r.edit.replace(previousEnd, end, "")
		default:
			r.edit.replace(start, r.at, "")
		}
		notFound, r.refusal = r.refusal, nil
	}
	if !hasContent {
		r.refusal = notFound
	}
	return r.refusal == nil && r.take('}')
}

// valueOf returns the text from the value of the member at the start of b.
func valueOf(b []byte) []byte {
	_, value, _ := bytes.Cut(b, []byte(":"))
	return bytes.TrimLeft(value, " \t\r\n")
}

// isContent reports whether the member at the start of b makes an item more than a reference.
func isContent(b []byte) bool {
	begins := func(b []byte, text string) bool { return bytes.HasPrefix(b, []byte(text)) }
	if begins(b, `"id"`) || begins(b, `"type"`) || begins(b, `"status"`) {
		return false
	}
	value := valueOf(b)
	return !begins(value, "null") && !begins(value, "[]") && !begins(value, `""`)
}
