package proxy

import (
	"net/http"
	"sync"

	"github.com/subak-io/subak/enforce/internal/httpclient"
)

// Another goroutine may use a request after its response, so most kinds of exchange are left to the
// garbage collector. The exception is the commonest kind: a small request that httpclient completes on
// the handler's goroutine.

var exchanges = sync.Pool{New: func() any { return new(Exchange) }}

// trackOwnership records the result of a round trip for Recycle.
func (x *Exchange) trackOwnership(res *http.Response) {
	x.plain = httpclient.PlainOf(res)
	x.shared = x.shared || x.plain == nil
}

// Recycle reuses the memory of an exchange that has ended, and of its response, unless another
// goroutine may still use them. If it returns true, the proxy has also finished with the client's
// request. The caller must no longer use x, nor the headers of the client's request and response,
// which point into that memory.
func (x *Exchange) Recycle() bool {
	if x.plain == nil || x.shared || x.idle != nil {
		return false
	}
	x.plain.Recycle()
	*x = Exchange{}
	exchanges.Put(x)
	return true
}
