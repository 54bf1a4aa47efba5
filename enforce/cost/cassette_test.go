//go:build recorded

package cost

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
)

// recording is a recorded request to a provider, with its response.
type recording struct {
	request           *http.Request
	requestBody, body []byte
	status            int
	header            http.Header
	events            []doc // the JSON documents of the response, decoded by encoding/json
}

// doc is a JSON value. Its accessors return zero values for missing members.
type doc struct{ v any }

func (d doc) at(path string) doc {
	for key := range strings.SplitSeq(path, ".") {
		object, _ := d.v.(map[string]any)
		d.v = object[key]
	}
	return d
}

func (d doc) n(path string) int64 {
	switch n := d.at(path).v.(type) {
	case float64:
		return int64(n)
	case int:
		return int64(n)
	}
	return 0
}

func (d doc) text(path string) string { s, _ := d.at(path).v.(string); return s }

func (d doc) list(path string) (all []doc) {
	list, _ := d.at(path).v.([]any)
	for _, v := range list {
		all = append(all, doc{v})
	}
	return all
}

// readCassette reads the recorded requests and responses in a cassette file of the Python library
// vcrpy, or in a WebSocket session recorded by pydantic-ai.
func readCassette(path string) (all []recording) {
	var file doc
	if text, err := os.ReadFile(path); err != nil || yaml.Unmarshal(text, &file.v) != nil {
		return nil
	}
	session := recording{status: http.StatusSwitchingProtocols, header: http.Header{"Upgrade": {"websocket"}}}
	for _, i := range file.list("interactions") {
		if i.text("direction") == "received" {
			text, _ := json.Marshal(i.at("data").v)
			session.body, session.events = append(session.body, message(string(text))...), append(session.events, i.at("data"))
		}
		request, err := http.NewRequest(i.text("request.method"), i.text("request.uri"), nil)
		if err != nil || request.Method != http.MethodPost {
			continue
		}
		r := recording{
			request: request, requestBody: bodyOf(i.at("request")), body: bodyOf(i.at("response")), header: headerOf(i.at("response")),
			status: int(i.n("response.status.code") + i.n("response.status_code")),
		}
		request.Header, r.events = headerOf(i.at("request")), eventsOf(r.body, r.header)
		all = append(all, r)
	}
	if session.events != nil {
		session.request, _ = http.NewRequest(http.MethodGet, "wss://sessions/v1/realtime", nil)
		session.request.Header.Set("Upgrade", "websocket")
		all = append(all, session)
	}
	return all
}

func bodyOf(d doc) []byte {
	body := []byte(d.text("body") + d.text("body.string") + d.text("content"))
	if parsed := d.at("parsed_body").v; parsed != nil {
		body, _ = json.Marshal(parsed)
	}
	if plain, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
		body, _ = io.ReadAll(plain)
	}
	return body
}

func headerOf(d doc) http.Header {
	h := http.Header{}
	fields, _ := d.at("headers").v.(map[string]any)
	for name, value := range fields {
		if list, ok := value.([]any); ok && len(list) > 0 {
			value = list[0]
		}
		h.Set(name, fmt.Sprint(value))
	}
	return h
}

func eventsOf(body []byte, h http.Header) (all []doc) {
	add := func(text []byte) bool {
		var d doc
		if json.Unmarshal(text, &d.v) != nil {
			return false
		}
		if inner, _ := base64.StdEncoding.DecodeString(d.text("bytes")); len(inner) > 0 {
			_ = json.Unmarshal(inner, &d.v)
		}
		all = append(all, d)
		return true
	}
	if strings.Contains(h.Get("Content-Type"), "amazon.eventstream") {
		for len(body) >= 16 {
			size, headers := int(binary.BigEndian.Uint32(body)), int(binary.BigEndian.Uint32(body[4:]))
			if size > len(body) || size < 16+headers {
				break
			}
			add(body[12+headers : size-4])
			body = body[size:]
		}
	} else if !add(body) {
		for line := range bytes.Lines(body) {
			add(bytes.TrimPrefix(line, []byte("data:")))
		}
	}
	return all
}
