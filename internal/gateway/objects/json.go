package objects

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
)

const depthMax = 200

// editor shortens a body in place, from left to right. Removing a tag never needs more room.
type editor struct {
	data          []byte
	read, written int // data[:read] has become data[:written]
}

func (e *editor) replace(from, to int, text string) {
	e.written += copy(e.data[e.written:], e.data[e.read:from])
	e.written += copy(e.data[e.written:to], text)
	e.read = to
}

// finish returns the new length.
func (e *editor) finish() int {
	if e.read == 0 {
		return len(e.data)
	}
	return e.written + copy(e.data[e.written:], e.data[e.read:])
}

// jsonReader checks and strips the IDs in one JSON value. It is strict about structure, since a
// lenient server might find fields in comments or after the end. It skips the inside of strings and
// numbers, which is most of a prompt.
type jsonReader struct {
	call    *Call
	edit    *editor
	data    []byte
	at      int
	refusal *Refusal
}

// readJSON reads e.data[from:to].
func (c *Call) readJSON(e *editor, from, to int, f field, in scope) *Refusal {
	r := jsonReader{call: c, edit: e, data: e.data[:to], at: from}
	readToEnd := r.value(f, in, 0) && r.peek() == 0 && r.at == to
	if readToEnd || r.refusal != nil {
		return r.refusal
	}
	return c.Refuse(http.StatusBadRequest, "the body cannot be checked: it is not valid JSON in UTF-8 at byte %d, or is nested %d levels deep", r.at, depthMax)
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (r *jsonReader) peek() byte {
	for ; r.at < len(r.data); r.at++ {
		if c := r.data[r.at]; c > ' ' || !isSpace(c) { // the first comparison decides for most bytes
			return c
		}
	}
	return 0
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

func (r *jsonReader) take(c byte) bool {
	if r.peek() != c {
		return false
	}
	r.at++
	return true
}

func (r *jsonReader) value(f field, in scope, depth int) bool {
	switch c := r.peek(); {
	case depth == depthMax:
		return false
	case c == '"':
		return r.text(f)
	case c == '{':
		return r.object(in, depth)
	case c != '[':
		return r.literal(f)
	}
	r.at++
	if r.take(']') {
		return true
	}
	if in == inResult {
		in = inResultBlock
	}
	for r.value(f, in, depth+1) {
		if !r.take(',') {
			return r.take(']')
		}
	}
	return false
}

func (r *jsonReader) object(in scope, depth int) bool {
	r.at++
	if r.take('}') {
		return true
	}
	if in == inItem && r.call.Isolate {
		return r.item(depth)
	}
	for r.peek() == '"' && r.member(in, depth) {
		if !r.take(',') {
			return r.take('}')
		}
	}
	return false
}

func (r *jsonReader) member(in scope, depth int) bool {
	if n := textMember(r.data[r.at:]); n > 0 && in != inTool {
		start := r.at
		r.at += n
		if r.peek() == '"' {
			return r.quoted() != nil
		}
		r.at = start
	}
	key, ok := unquote(r.quoted())
	if !ok || !r.take(':') {
		return false
	}
	var buffer [32]byte
	f, inner := r.call.fieldOf(in, fold(buffer[:0], key))
	return r.value(f, inner, depth+1)
}

// textMember returns the length of the key and colon at the start of b, if a string under that key
// is never an ID, or else 0. It is a shortcut for the keys that make up most of a conversation.
func textMember(b []byte) int {
	if len(b) < 12 {
		return 0
	}
	switch string(b[:7]) {
	case `"role":`, `"type":`, `"text":`:
		return 7
	}
	switch {
	case b[1] == 'c' && (string(b[:10]) == `"content":` || string(b[:10]) == `"call_id":`):
		return 10
	case b[1] == 'o' && string(b[:9]) == `"output":`:
		return 9
	case b[1] == 'a' && string(b[:12]) == `"arguments":`:
		return 12
	}
	return 0
}

func (r *jsonReader) literal(f field) bool {
	start := r.at
	for r.at < len(r.data) && strings.IndexByte("0123456789.-+Etruefalsn", r.data[r.at]) >= 0 {
		r.at++
	}
	switch word := r.data[start:r.at]; string(word) {
	case "":
		return false
	case "null":
	case "true", "false":
		if f.role == storeFlag {
			r.call.stores, r.call.declines = r.call.stores || word[0] == 't', word[0] == 'f'
		}
	default:
		switch f.role { // a server may convert a number to a string
		case required:
			_, r.refusal = r.call.read(string(word), f)
		case sessionName:
			r.refusal = r.call.refuseSessionName()
		}
	}
	return r.refusal == nil
}

// quoted consumes a string, and returns it with its quotes, or nil if it does not end.
func (r *jsonReader) quoted() []byte {
	start := r.at
	for r.at++; ; {
		n := bytes.IndexByte(r.data[r.at:], '"')
		if n < 0 {
			return nil
		}
		r.at += n + 1
		backslashes := 0
		for r.data[r.at-2-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return r.data[start:r.at]
		}
	}
}

func unquote(quoted []byte) (_ []byte, ok bool) {
	if quoted == nil {
		return nil, false
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], true
	}
	var s string
	err := json.Unmarshal(quoted, &s)
	return []byte(s), err == nil
}

func (r *jsonReader) text(f field) bool {
	quoted := r.quoted()
	isInlineData := f.role == link && bytes.HasPrefix(quoted, []byte(`"data:`))
	isTooLong := f.role == optional && len(quoted) > 2*idMax
	if f.role == plain || isInlineData || isTooLong {
		return quoted != nil
	}
	value, ok := unquote(quoted)
	switch {
	case !ok:
		return false
	case f.role == toolType:
		r.call.stores = r.call.stores || string(value) != "function" && string(value) != "custom"
	case f.role == batchURL:
		r.refusal = r.call.checkBatchURL(string(value))
	case f.role != optional || bytes.HasSuffix(value, []byte(tagMark)) || idForm.Match(value):
		var id string
		if id, r.refusal = r.call.read(string(value), f); len(id) < len(value) {
			r.edit.replace(r.at-len(quoted)+1, r.at-1, id)
		}
	}
	return r.refusal == nil
}
