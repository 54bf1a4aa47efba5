package checkrequest

import (
	"fmt"
	"strings"
	"testing"
)

func TestARequestIsReadAsAClientWouldSendIt(t *testing.T) {
	for _, c := range []struct {
		request request
		want    string // the method, the host, the target, the type of the body and the address
	}{
		{request{line: "/a?b"}, "GET localhost /a?b  203.0.113.1"},
		{request{line: "put shop.example"}, "PUT shop.example /  203.0.113.1"},
		{request{line: "PURGE HTTPS://shop.example:8443?q#top"}, "PURGE shop.example:8443 /?q  203.0.113.1"},
		{request{line: "HEAD /a HTTP/1.1"}, "HEAD localhost /a  203.0.113.1"},
		{request{line: "/go?to=ftp://other"}, "GET localhost /go?to=ftp://other  203.0.113.1"},
		{request{line: "bücher.example/"}, "GET xn--bcher-kva.example /  203.0.113.1"},
		{request{line: "Shop.Example./a%zz"}, "GET Shop.Example. /a%zz  203.0.113.1"},
		{request{line: "shop.example../"}, "GET shop.example.. /  203.0.113.1"},
		{request{line: "127.0.0.1/", headers: []string{"host: shop.example"}}, "GET shop.example /  203.0.113.1"},
		{request{line: "/", body: "{}"}, "POST localhost / application/json 203.0.113.1"},
		{request{line: "PUT /", body: "a", headers: []string{"Content-Type:text/plain "}}, "PUT localhost / text/plain 203.0.113.1"},
		{request{line: "/", from: "[::ffff:192.0.2.1]"}, "GET localhost /  192.0.2.1"},
	} {
		r, err := Parse(c.request.line, c.request.headers, c.request.body, c.request.from)
		if err != nil {
			t.Fatal(err)
		}
		sent := r.received()
		if got := fmt.Sprint(sent.Method, " ", sent.Host, " ", sent.RequestURI, " ", sent.Header.Get("Content-Type"), " ", r.from); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.request, got, c.want)
		}
	}
}

func TestWhatNoClientCanSendIsRejectedWithoutShowingAHeader(t *testing.T) {
	for _, c := range []struct {
		request request
		want    string
	}{
		{request{line: ""}, "METHOD URL"},
		{request{line: "POST"}, "METHOD URL"},
		{request{line: "/a b"}, "%20 for a space"},
		{request{line: "GET /a b"}, "%20 for a space"},
		{request{line: "GET /a b HTTP/1.1"}, "%20 for a space"},
		{request{line: "ftp://a/b"}, "not an HTTP URL"},
		{request{line: "https://user@a/"}, "Authorization"},
		{request{line: "/\x1b"}, "control character"},
		{request{line: "/\x7f"}, "control character"},
		{request{line: "/", headers: []string{"s3cret"}}, "header 1 is not"},
		{request{line: "/", headers: []string{"A: b", "Bearer s3cret: c"}}, "header 2 is not"},
		{request{line: "/", headers: []string{"A: s3cret\r\nB: c"}}, "header 1 is not"},
		{request{line: "/", headers: []string{"Host: a", "host: b"}}, "given twice"},
		{request{line: "/", from: "10.0.0.0/8"}, "not one IP address"},
	} {
		_, err := Parse(c.request.line, c.request.headers, c.request.body, c.request.from)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%+v: got %v, want %q", c.request, err, c.want)
		}
	}
}
