package llm

import (
	"bytes"
	"errors"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// BackgroundOutput is the assumed output of a background request without max_tokens. It is high
// because background mode is used for long tasks.
const BackgroundOutput = 16_000

// ReadBatch calls visit for each request in the body of one of Anthropic's message batches. It stops at
// the first error, which is meant for the client. Other bodies have no requests.
func ReadBatch(body []byte, visit func(*Request) error) (err error) {
	p := parser{text: body}
	p.space()
	p.eachMember("requests", '[', func() {
		for more := p.open(']'); more; more = p.comma(']') {
			p.eachMember("params", '{', func() {
				from, req := p.at, Request{API: Messages}
				p.value(nil, 1)
				if err = readJSON(&req, body[from:p.at]); err == nil {
					err = visit(&req)
				}
				p.need(err == nil)
			})
		}
		if p.failed && err == nil {
			err = errors.New("each request of a batch must be a JSON object whose keys have no escapes")
		}
	})
	return err
}

// InputFileOf returns the ID of the file that has the requests of one of OpenAI's batches. named is set if the
// body may name such a file, and id is then empty unless it names exactly one.
func InputFileOf(body []byte) (id string, named bool) {
	p, count := parser{text: body}, 0
	p.space()
	p.eachMember("input_file_id", '"', func() {
		written, _ := p.quoted()
		id, count = string(unescaped(written)), count+1
	})
	if count != 1 || p.failed {
		return "", count > 0
	}
	return id, true
}

// ReadBatchFile calls visit for each request in the input file of one of OpenAI's batches. It reports
// whether it could read all of them.
func ReadBatchFile(content []byte, visit func(*Request)) bool {
	for line := range bytes.Lines(bytes.TrimPrefix(content, []byte("\ufeff"))) {
		if line = bytes.TrimSpace(line); len(line) == 0 {
			continue
		}
		var req Request
		p := parser{text: line}
		p.eachMember("url", '"', func() {
			path, _ := p.quoted()
			req.API = routeAsWritten(string(unescaped(path))).api
		})
		p, bodies := parser{text: line}, 0
		p.eachMember("body", '{', func() {
			from := p.at
			p.value(nil, 1)
			p.need(readJSON(&req, line[from:p.at]) == nil)
			bodies++
		})
		if p.failed || p.at < len(line) || bodies != 1 {
			return false
		}
		visit(&req)
	}
	return true
}

// eachMember consumes an object. read must consume the values that have the given key and first byte.
func (p *parser) eachMember(key string, first byte, read func()) {
	p.need(p.next() == '{')
	if p.failed {
		return
	}
	for more := p.open('}'); more; more = p.comma('}') {
		name, _ := p.key()
		p.need(bytes.IndexByte(name, '\\') < 0) // the provider might read an escaped name as key
		if string(name) == key && p.next() == first {
			read()
		} else {
			p.value(nil, 1)
		}
	}
}

// FoundIn replaces Write for a response that is nested in another document. It takes a value that outer
// has found, with its path inside the response.
func (a *ResponseReader) FoundIn(outer *jsonscan.Scanner, path, head []byte, weight int64) {
	a.scan.Objects = outer.Objects
	a.found(path, head, weight)
}

// ClosedIn is like FoundIn, for the end of an object.
func (a *ResponseReader) ClosedIn(path []byte) { a.scan.Closed(path) }
