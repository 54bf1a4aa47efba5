package modelcall

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/subak-io/subak/enforce/proxy"
)

const (
	// sizedMax is the largest response that keeps a Content-Length when it is tagged. A chunked
	// response takes two more writes.
	sizedMax = 32 << 10
	// readMax bounds a response that is read before it is sent, such as a list of models.
	readMax = 8 << 20
)

var errUnreadable = &proxy.Problem{Status: http.StatusBadGateway, Detail: "the backend's response was cut off or cannot be read"}

// TagResponse rewrites a successful response so that the IDs of stored objects, such as files, carry
// a tag that names the team and the backend. It also filters lists of models. It may replace
// res.Body, so first set up everything that must read the original body. If it
// returns a problem, it has closed the body.
func (c *Call) TagResponse(x *proxy.Exchange, res *http.Response) *proxy.Problem {
	switch o := c.objects; {
	case o == nil:
	case res.StatusCode == http.StatusSwitchingProtocols && o.Isolate:
		x.Response.FilterTunnel(o.CheckSession)
	case res.StatusCode < http.StatusOK || res.StatusCode > http.StatusAccepted: // an error may quote the request
	case res.ContentLength == 0 || !o.Rewrites() && !o.ListsModels():
	case c.rewriteBody(x, res) != nil:
		res.Body.Close()
		return errUnreadable
	}
	return nil
}

func (c *Call) rewriteBody(x *proxy.Exchange, res *http.Response) error {
	o, events := c.objects, proxy.IsEventStream(res.Header)
	switch strings.ToLower(res.Header.Get("Content-Encoding")) {
	case "", "identity":
	case "gzip": // although the request did not accept it
		res.Header.Del("Content-Encoding")
		setBody(res, proxy.Gunzip(res.Body), -1)
	default:
		return errUnreadable
	}
	if !o.ListsModels() {
		tagged := o.Tag(res.Body, uint64(x.Response.BackendID()), events)
		if events || res.ContentLength < 0 || res.ContentLength > sizedMax {
			setBody(res, tagged, -1)
			return nil
		}
		res.Body = proxy.WithReader(res.Body, tagged)
	}
	body, err := x.Response.ReadResponse(readMax)
	if err == nil && o.ListsModels() {
		body, err = o.FilterModels(body)
	}
	setBody(res, bytes.NewReader(body), len(body))
	return err
}

// setBody replaces a response's body. length is -1 if it is unknown.
func setBody(res *http.Response, body io.Reader, length int) {
	res.Body, res.ContentLength = proxy.WithReader(res.Body, body), int64(length)
	for _, name := range [...]string{"Content-Length", "Content-Md5", "Content-Digest", "Accept-Ranges"} {
		delete(res.Header, name)
	}
	if length >= 0 {
		res.Header["Content-Length"] = []string{strconv.Itoa(length)}
	}
}
