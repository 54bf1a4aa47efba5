package proxy

import (
	"bufio"
	"net/http"
	"strings"
	"sync"
	"unsafe"
)

// net/http's HTTP/1 parser adds "Cache-Control: no-cache" to a request or response that has only
// "Pragma: no-cache", and cannot be told not to. A cache would then stop storing such a response. The
// added value differs from a received one only by its address: it is a constant, whereas the parser
// copies what it receives.

// addedNoCache returns the value that the parser adds.
var addedNoCache = sync.OnceValue(func() string {
	res, err := http.ReadResponse(bufio.NewReader(strings.NewReader("HTTP/1.1 204 \r\nPragma: no-cache\r\n\r\n")), nil)
	if err != nil {
		panic(err)
	}
	defer res.Body.Close()
	return res.Header.Get("Cache-Control")
})

// addedByParser reports whether the field name of h was not in the message.
func addedByParser(h http.Header, name string) bool {
	if name != "Cache-Control" || len(h["Pragma"]) == 0 {
		return false
	}
	values := h[name]
	return len(values) == 1 && unsafe.StringData(values[0]) == unsafe.StringData(addedNoCache()) //nolint:gosec // the addresses are only compared
}
