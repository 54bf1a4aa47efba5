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
		isID := begins(member, `"id"`) && begins(valueOf(member), `"`)
		hasContent = hasContent || isContent(member)
		kept := r.member(inItem, depth)
		isUnknownID := isID && r.refusal != nil && r.refusal.Status == http.StatusNotFound // the only refused member that may be dropped
		if !kept && !isUnknownID {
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
		notFound = r.refusal
		r.refusal = nil
	}
	if !hasContent {
		r.refusal = notFound
	}
	return r.refusal == nil && r.take('}')
}

func begins(b []byte, text string) bool { return len(b) >= len(text) && string(b[:len(text)]) == text }

// valueOf returns the text from the value of the member at the start of b.
func valueOf(b []byte) []byte {
	b = b[bytes.IndexByte(b, ':')+1:]
	for len(b) > 0 && b[0] <= ' ' {
		b = b[1:]
	}
	return b
}

// isContent reports whether the member at the start of b makes an item more than a reference.
func isContent(b []byte) bool {
	if begins(b, `"type"`) || begins(b, `"id"`) || begins(b, `"status"`) {
		return false
	}
	value := valueOf(b)
	return !begins(value, "null") && !begins(value, "[]") && !begins(value, `""`)
}
