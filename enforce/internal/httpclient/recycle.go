package httpclient

import (
	"net/http"
	"sync"
)

// recycledFieldsMax keeps one response with many headers from making later ones expensive.
const recycledFieldsMax = 32

// Plain is the memory of a plain response (see parsePlain), except for its strings.
type Plain struct {
	res    http.Response
	body   wholeBody
	header http.Header
	values []string // backs the value slices of header
}

var plains = sync.Pool{New: func() any { return new(Plain) }}

// PlainOf returns the memory of a response that a Client has just returned, or nil unless that is a
// plain response with a body, to a request without an upload.
// If the result is not nil, the round trip is over: no other goroutine has
// seen the request, and the Client no longer uses it.
func PlainOf(res *http.Response) *Plain {
	if res != nil {
		if body, ok := res.Body.(*wholeBody); ok {
			return body.of
		}
	}
	return nil
}

// Recycle declares that nothing will use the response, or its header map, value slices or body.
// Strings stay valid.
func (p *Plain) Recycle() {
	if len(p.values) > recycledFieldsMax {
		return
	}
	clear(p.header)
	clear(p.values)
	*p = Plain{header: p.header, values: p.values[:0]}
	plains.Put(p)
}
