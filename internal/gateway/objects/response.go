package objects

import (
	"bytes"
	"io"
	"slices"
	"strings"
)

// idMax is the length of the longest ID that gets a tag.
const idMax = 1024

// Rewrites reports whether a successful response must pass through Tag. c may be nil.
func (c *Call) Rewrites() bool {
	if c == nil || c.positions() == nil {
		return false
	}
	addsTags := c.canTag() && (c.Isolate || c.Several)
	rewritesLinks := c.Origin != ""
	wasTagged := func(r ref) bool { return r.suffix != "" }
	return addsTags || rewritesLinks || slices.ContainsFunc(c.refs, wasTagged)
}

// Tag returns the body of a successful response from the given backend, with tags on its IDs. The
// body is JSON or JSON Lines, or server-sent events if events is set.
func (c *Call) Tag(body io.Reader, backend uint64, events bool) io.Reader {
	root := c.positions()
	return &tagger{call: c, from: body, backend: backend, root: root, next: root, events: events}
}

// tagger follows the structure of a response in constant memory. A tag is a suffix, so it is
// inserted before the closing quote, and no byte has to wait for a later one. The only exception is
// results_url, which is replaced.
type tagger struct {
	call    *Call
	backend uint64
	root    *position

	from io.Reader
	err  error
	out  []byte
	sent int // bytes of out

	events  bool
	matched int // how much of "data:" the line has begun with, or -1 for another field
	afterCR bool

	stack   []level   // the open objects and arrays that may have IDs
	ignored int       // how many more are open inside those
	next    *position // of the next value; nil if it has no IDs
	wantKey bool

	inString, escaped bool
	keeps             bool // the string is a key or an ID, and is collected in text
	text              []byte

	// Most events of a stream repeat the ID of the one before.
	lastAt          *position
	lastID, lastTag string
}

type level struct {
	at      *position
	isArray bool
}

func (t *tagger) Read(p []byte) (int, error) {
	for t.sent == len(t.out) && t.err == nil && len(p) > 0 {
		var n int
		n, t.err = t.from.Read(p)
		t.out, t.sent = slices.Grow(t.out[:0], n+256), 0
		if t.events {
			t.writeEvents(p[:n])
		} else {
			t.writeJSON(p[:n])
		}
	}
	n := copy(p, t.out[t.sent:])
	if t.sent += n; t.sent < len(t.out) {
		return n, nil
	}
	return n, t.err
}

func (t *tagger) writeEvents(p []byte) {
	const data = "data:"
	for len(p) > 0 {
		c, n := p[0], 1
		switch {
		case c == '\n' && t.afterCR:
		case c == '\n' || c == '\r':
			if t.matched == 0 { // an empty line ends the event
				t.stack = t.stack[:0]
				t.ignored = 0
				t.next = t.root
				t.wantKey = false
				t.inString = false
				t.escaped = false
			}
			t.matched = 0
		case t.matched == len(data):
			n = lineLength(p)
			t.writeJSON(p[:n])
			p = p[n:]
			continue
		case t.matched >= 0 && c == data[t.matched]:
			t.matched++
		default:
			t.matched = -1
			n = lineLength(p)
		}
		t.out = append(t.out, p[:n]...)
		t.afterCR = c == '\r'
		p = p[n:]
	}
}

func lineLength(p []byte) int {
	for _, end := range [...]byte{'\n', '\r'} {
		if i := bytes.IndexByte(p, end); i >= 0 {
			p = p[:i]
		}
	}
	return len(p)
}

func (t *tagger) writeJSON(p []byte) {
	copied := 0 // p[:copied] is in t.out, or is dropped
	for i := 0; i < len(p); i++ {
		if !t.inString {
			t.structure(p[i])
			continue
		}
		start := i
		i += t.stringLength(p[i:])
		if !t.keeps {
			continue
		}
		t.text = append(t.text, p[start:min(i, start+idMax+1-len(t.text))]...)
		switch {
		case t.wantKey:
			if !t.inString {
				t.next, t.wantKey = t.stack[len(t.stack)-1].at.members[string(t.text)], false
			}
		case t.next.holds == resultsURL:
			t.out = append(t.out, p[copied:start]...)
			copied = i
			if !t.inString {
				t.out = append(t.out, t.resultsURL()...)
			}
		case !t.inString:
			if t.next != t.lastAt || string(t.text) != t.lastID {
				t.lastAt, t.lastID = t.next, string(t.text)
				t.lastTag = t.tagOf(t.next, t.lastID)
			}
			t.out = append(append(t.out, p[copied:i]...), t.lastTag...)
			copied = i
		}
	}
	t.out = append(t.out, p[copied:]...)
}

// stringLength returns how much of p belongs to the current string, and notes if a quote ends it.
func (t *tagger) stringLength(p []byte) int {
	for at := 0; at < len(p); {
		if t.escaped {
			at = at + 1
			t.escaped = false
			continue
		}
		end := len(p)
		if n := bytes.IndexByte(p[at:], '"'); n >= 0 {
			end = at + n
		}
		for i := end - 1; i >= at && p[i] == '\\'; i-- {
			t.escaped = !t.escaped
		}
		if at = end; at < len(p) && !t.escaped {
			t.inString = false
			return at
		}
	}
	return len(p)
}

// structure handles a byte outside strings.
func (t *tagger) structure(c byte) {
	switch c {
	case '"':
		t.inString, t.text = true, t.text[:0]
		t.keeps = t.ignored == 0 && (t.wantKey || t.mayRewriteNext())
	case '{', '[':
		if t.ignored > 0 || t.next == nil || len(t.stack) == depthMax {
			t.ignored++
		} else {
			t.stack = append(t.stack, level{t.next, c == '['})
			t.expectElement()
		}
	case '}', ']':
		if t.ignored > 0 {
			t.ignored--
		} else {
			t.stack = t.stack[:max(0, len(t.stack)-1)]
			t.expectElement()
		}
	case ',':
		if t.ignored == 0 {
			t.expectElement()
		}
	}
}

// mayRewriteNext reports whether the next value is at the position of an ID, or of a link that must
// lead to the gateway.
func (t *tagger) mayRewriteNext() bool {
	if t.next == nil || t.next.holds == nothing {
		return false
	}
	return t.next.holds != resultsURL || t.call.Origin != "" // the new link begins with Origin
}

func (t *tagger) expectElement() {
	switch n := len(t.stack); {
	case n == 0:
		t.next, t.wantKey = t.root, false
	case t.stack[n-1].isArray:
		t.next, t.wantKey = t.stack[n-1].at, false
	default:
		t.next, t.wantKey = nil, true
	}
}

// tagOf returns the suffix for an ID, which may be empty. An ID from the request is returned as the
// client wrote it.
func (t *tagger) tagOf(at *position, id string) string {
	c := t.call
	if i, ok := c.named[id]; ok {
		return c.refs[i].suffix
	}
	r := ref{kind: at.kind, id: id, backend: t.backend}
	if at.holds == subjectID {
		r.kind = c.route.kind
		if c.hasBatch {
			r.kind = kindBatchInput
		}
	}
	if at.holds == repeatedID || !c.canTag() || len(id) > idMax || !plainID(id) || isPublic(r.kind, id) || c.isShared(id) {
		return ""
	}
	switch {
	case c.Isolate && r.kind == kindBatchInput:
		r.flags = isolated | checkedInput
	case c.Isolate:
		r.flags = isolated
	case !c.Several:
		return ""
	}
	if r.kind == kindBatchOutput {
		r.flags |= providerOutput
	}
	return c.Keys.tag(c.Team, &r)
}

// resultsURL returns the gateway's URL for the results of one of Anthropic's batches. The SDKs
// follow the URL, and would otherwise send the team's key to the provider.
func (t *tagger) resultsURL() string {
	path, _, _ := strings.Cut(strings.ReplaceAll(string(t.text), `\/`, "/"), "?")
	id := lastSegment(strings.TrimSuffix(path, "/results"))
	if path == "" || !plainID(id) {
		return ""
	}
	root, _, _ := strings.Cut(t.call.path, batchesPath)
	return t.call.Origin + root + batchesPath + "/" + id + t.tagOf(&position{holds: subjectID}, id) + "/results"
}
