package llm

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/subak-io/subak/internal/base/apierror"
	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Progress follows a stream of server-sent events, in constant memory, to find its first output and
// its first error. An event of unknown form counts as output, so that it is never delayed. The zero
// value is ready for use, and must not be copied afterwards.
type Progress struct {
	apierror.Progress

	line    []byte // the start of the current line, unless inData
	lineBuf [eventLineMax]byte
	inData  bool
	afterCR bool
	data    jsonscan.Scanner
	event   streamEvent
}

// streamEvent is what is known about the current event.
type streamEvent struct {
	name, kind string // the field "event", and the JSON member "type"
	hasLines   bool
	hasData    bool
	isChunk    bool // it has the form of a chat completion's chunk, or of Gemini's
	hasContent bool
	hasError   bool
	errorFields
}

// eventLineMax is enough for a line that names an event.
const eventLineMax = 64

// Write reads the next piece of the stream.
func (p *Progress) Write(text []byte) {
	for len(text) > 0 && p.Fault == apierror.NoFault {
		c, n := text[0], 1
		switch {
		case c == '\n' && p.afterCR:
		case c == '\n' || c == '\r':
			p.endLine()
		case p.inData:
			if n = bytes.IndexAny(text, "\r\n"); n < 0 {
				n = len(text)
			}
			if !p.event.hasData && len(bytes.TrimLeft(text[:n], " ")) > 0 {
				p.beginData()
			}
			if p.event.hasData {
				p.data.Write(text[:n])
			}
		case len(p.line) < eventLineMax:
			if p.line == nil {
				p.line = p.lineBuf[:0] // avoids an allocation
			}
			p.line = bytes.TrimPrefix(append(p.line, c), []byte("\ufeff"))
			p.inData = string(p.line) == "data:"
			p.Output = p.Output || !mayBeEventLine(p.line)
		}
		p.afterCR = c == '\r'
		text = text[n:]
	}
}

// mayBeEventLine reports whether the start of a line fits the syntax of server-sent events. Some
// servers send bare text or JSON under that content type, and never complete an event.
func mayBeEventLine(start []byte) bool {
	start = bytes.TrimLeft(start, " \t")
	for _, field := range [...]string{"data:", "event:", ":", "id:", "retry:", "\ufeff"} {
		if n := min(len(start), len(field)); string(start[:n]) == field[:n] {
			return true
		}
	}
	return false
}

func (p *Progress) beginData() {
	p.event.hasData = true
	if p.data.Found == nil {
		p.data.Found = p.event.found
	}
	p.data.Reset()
}

// Scan is Write, and returns the state. last completes the last event when the stream ends.
func (p *Progress) Scan(text []byte, last bool) apierror.Progress {
	p.Write(text)
	if last {
		p.Write([]byte("\n\n\n"))
	}
	return p.Progress
}

func (p *Progress) endLine() {
	e := &p.event
	if len(p.line) > 0 {
		if name, ok := bytes.CutPrefix(p.line, []byte("event:")); ok {
			e.name = string(bytes.TrimSpace(name))
		}
		e.hasLines = true
		p.line = p.line[:0]
		p.inData = false
		return
	}
	if kind := cmp.Or(e.kind, e.name); e.hasError || e.name == "error" || kind == "error" || kind == "response.failed" {
		p.Fault = e.fault()
	} else if e.isOutput(kind) {
		p.Output = true
	}
	p.Began = p.Began || e.hasLines
	*e = streamEvent{}
}

// isOutput reports whether a complete event of the given kind, which is no error, is model output.
func (e *streamEvent) isOutput(kind string) bool {
	if e.hasContent {
		return true
	}
	// A chunk is output only if it has content. Any other data is, unless its kind is known to precede output.
	return e.hasData && !e.isChunk && !precedesOutput(kind)
}

// precedesOutput reports whether an event of this kind only announces output, or keeps the
// connection open.
func precedesOutput(kind string) bool {
	switch kind {
	case "ping", "keepalive", "message_start", "content_block_start", "message-start", "response.created", "response.queued", "response.in_progress",
		"response.output_item.added", "response.content_part.added", "response.reasoning_summary_part.added":
		return true
	}
	return false
}

func (e *streamEvent) found(path, head []byte, weight int64) {
	under := func(prefix string) bool { return bytes.HasPrefix(path, []byte(prefix)) }
	empty := len(head) == 0 || string(head) == "null"
	switch string(path) {
	case ".type":
		e.kind = string(head)
	case ".code", ".message": // the Responses API may put these beside "type": "error"
		e.read(string(path), head, weight)
	case ".object":
		e.isChunk = e.isChunk || string(head) == "chat.completion.chunk"
	case ".choices.index", ".choices.delta.role", ".candidates.index", ".candidates.content.role", ".prompt_filter_results.prompt_index":
		e.isChunk = true
	case ".item.type", ".content_block.type": // a tool call is output from its start, because the provider may already run it
		kind := string(head)
		isToolCall := kind != "message" && kind != "reasoning" && kind != "text" && kind != "thinking"
		e.hasContent = e.hasContent || isToolCall
	case ".content_block.text", ".part.text":
		e.hasContent = e.hasContent || !empty
	default:
		switch {
		case string(path) == ".error" || under(".error.") || under(".response.error."):
			if !empty && string(head) != "false" {
				_, member, _ := strings.Cut(string(path), ".error")
				e.hasError = true
				e.read(member, head, weight)
			}
		case under(".choices.content_filter"):
		case under(".choices.") || under(".candidates."):
			e.isChunk, e.hasContent = true, e.hasContent || !empty
		}
	}
}
