//go:build unix

package httpclient

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync"
	"testing"
)

func sampleResponses() (all []string) {
	for _, f := range framings {
		all = append(all, f.response, f.response+okWith("surplus"), f.response[:len(f.response)-1])
	}
	for _, field := range []string{
		"Content-Length: 2", "content-length: 3", "Content-Length:", "Content-Length : 1", "Transfer-Encoding: chunked",
		"transfer-encoding: gzip", "Connection: keep-alive", "Connection: x, Close", "Pragma: no-cache", "Trailer: Sum",
		"A: 1\r\nB: 2\r\na:\t3 ", "A: 1\r\n b: 2", " A: 1", "A: 1\nB: 2", "A: 1\r", "A: \x00", "A: \xff", ": 1", "A",
		"A: " + strings.Repeat("a", 7000),
	} {
		all = append(all, "HTTP/1.1 200 OK\r\n"+field+"\r\nContent-Length: 2\r\n\r\nab")
	}
	for _, line := range []string{"1.0 200 OK", "2.0 200 OK", "1.1 200", "1.1  200 OK", "1.1 2000 ", "1.1 +20 ", "1.1 099 ", "1.1 100 ", "1.1 101 ", "1.1 204 ", "1.1 304 "} {
		all = append(all, "HTTP/"+line+"\r\nContent-Length: 2\r\n\r\nab")
	}
	for _, length := range []string{"+2", "02", "2, 2", "0x2", "-2", "18446744073709551618"} {
		all = append(all, "HTTP/1.1 200 OK\r\nContent-Length: "+length+"\r\n\r\nab")
	}
	for _, chunks := range []string{
		"0\r\n\r\n", "1\r\na\r\n02\r\nbc\r\n0\r\n\r\n", "1\r\na\r\n0\r\n\r\n\r\n", "1;x\r\na\r\n0\r\n\r\n", "+1\r\na\r\n0\r\n\r\n", "1\na\r\n0\r\n\r\n",
		"1\r\nab\r\n0\r\n\r\n", "ffff\r\na\r\n0\r\n\r\n", "00000000000000001\r\na\r\n0\r\n\r\n", "7\r\n\r\n0\r\n\r\n", "0x1\r\na\r\n0\r\n\r\n",
	} {
		all = append(all, chunkedHead+chunks, strings.Replace(chunkedHead, "\r\n", "\r\nContent-Length: 1\r\n", 1)+chunks)
	}
	return append(all, "", "HTTP/1.1 200 OK\r\n\r\nuntil the end",
		strings.Repeat("HTTP/1.1 103 \r\nLink: "+strings.Repeat("a", 3000)+"\r\n\r\n", 3)+okWith("a"),
		chunkedHead+"0\r\nSum: "+strings.Repeat("a", bufferBytes)+"\r\n\r\n")
}

// describe consumes a response, and returns all that a proxy can observe of it.
func describe(res *http.Response, err error) string {
	verdict := func(err error) string {
		return fmt.Sprintf("failed=%v truncated=%v", err != nil, errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
	}
	if err != nil {
		return verdict(err)
	}
	defer res.Body.Close()
	head := fmt.Sprintf("%q %d.%d %q %d %q length=%d %q close=%v announced=%q", res.Proto, res.ProtoMajor, res.ProtoMinor,
		res.Status, res.StatusCode, res.Header, res.ContentLength, res.TransferEncoding, res.Close, res.Trailer)
	if res.StatusCode == http.StatusSwitchingProtocols {
		return head // no upgrade was offered, so the proxy rejects it unread
	}
	body, err := io.ReadAll(res.Body)
	return fmt.Sprintf("%s %q %s %q", head, body, verdict(err), res.Trailer)
}

// splitConn ends one read at a given offset, and reports the end of input without closing the
// socket, so that the connection's fate is up to the client.
type splitConn struct {
	*net.UnixConn
	untilSplit, untilEnd int
}

func (c *splitConn) Read(p []byte) (int, error) {
	if c.untilEnd == 0 {
		return 0, io.EOF
	}
	if c.untilSplit > 0 {
		p = p[:min(len(p), c.untilSplit)]
	}
	n, err := io.ReadFull(c.UnixConn, p[:min(len(p), c.untilEnd)])
	c.untilSplit, c.untilEnd = c.untilSplit-n, c.untilEnd-n
	return n, err
}

// FuzzResponse compares a Client with a Transport. The Client must also never keep a connection
// after anything but one complete response.
func FuzzResponse(f *testing.F) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.Discard) // the Transport logs surplus bytes
	for _, s := range sampleResponses() {
		f.Add(s, false, uint16(0))
		f.Add(s, false, uint16(20))
		f.Add(s, true, uint16(0))
	}
	f.Fuzz(func(t *testing.T, response string, head bool, split uint16) {
		if response == "" {
			return // the Transport would see the end before it has sent the request
		}
		var backends sync.WaitGroup
		defer backends.Wait()
		dial := func(context.Context, string, string) (net.Conn, error) {
			near, far := socketPair()
			backends.Go(func() {
				defer far.Close()
				http.ReadRequest(bufio.NewReader(far))
				io.WriteString(far, response)
				io.Copy(io.Discard, far)
			})
			return &splitConn{near, int(split), len(response)}, nil
		}
		transport := &http.Transport{DialContext: dial, DisableCompression: true, MaxResponseHeaderBytes: 5000, ReadBufferSize: bufferBytes}
		client := New(Config{HeadBytes: 5000, IdleMax: 2, Dial: func(ctx context.Context) (net.Conn, error) { return dial(ctx, "", "") }})
		defer client.CloseIdleConnections()
		observe := func(rt http.RoundTripper) string {
			informational := ""
			r := request(httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
				Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
					informational += fmt.Sprintf("%d %q ", code, h)
					return nil
				},
			}), "GET", "http://backend/")
			if head {
				r.Method = "HEAD"
			}
			final := describe(rt.RoundTrip(r))
			return informational + final
		}
		got, want := observe(client), observe(transport)
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		client.pool.mu.Lock()
		defer client.pool.mu.Unlock()
		for _, c := range client.pool.idle {
			if read := len(response) - c.socket.(*splitConn).untilEnd; !oneReusableResponse(response[:read], head) {
				t.Errorf("the connection was kept after %q", response[:read])
			}
		}
	})
}

// oneReusableResponse reports whether net/http finds exactly one final response in text, after
// which the connection stays open.
func oneReusableResponse(text string, head bool) bool {
	in, r := bufio.NewReader(strings.NewReader(text)), &http.Request{}
	if head {
		r.Method = "HEAD"
	}
	for {
		res, err := http.ReadResponse(in, r)
		if err != nil || res.StatusCode < 100 || res.StatusCode == http.StatusSwitchingProtocols {
			return false
		}
		if res.StatusCode >= 200 {
			_, err = io.Copy(io.Discard, res.Body)
			rest, _ := in.Peek(1)
			return err == nil && !res.Close && len(rest) == 0
		}
	}
}

// FuzzPlain needs no sockets, so it tries the parser on far more inputs than FuzzResponse.
func FuzzPlain(f *testing.F) {
	r := request(f.Context(), "GET", "http://backend/")
	if parsePlain([]byte(okWith("a")), r) == nil {
		f.Fatal("an ordinary response is not plain")
	}
	for _, s := range sampleResponses() {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, response string) {
		buffer := []byte(response)
		res := parsePlain(buffer, r)
		clear(buffer)
		if res == nil {
			return
		}
		got, want := describe(res, nil), describe(http.ReadResponse(bufio.NewReader(strings.NewReader(response)), r))
		if got != want || !oneReusableResponse(response, false) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

func FuzzRequest(f *testing.F) {
	for _, method := range []string{"GET", "POST", "DELETE", "CONNECT", "", "A B"} {
		f.Add(method, "example.com", "/a", "b=c", "Accept", " */* ")
	}
	for _, odd := range []string{"", " ", "a\r\nB: c", "ü", "[fe80::1%en0]", "//a", "Content-Length", "User-Agent", "Host", "Trailer"} {
		f.Add("GET", odd, "/", "", "A", "1")
		f.Add("GET", "a", odd, odd, "A", "1")
		f.Add("PUT", "a", "/", "", odd, "1")
		f.Add("GET", "a", "/", "", "User-Agent", odd)
	}
	f.Fuzz(func(t *testing.T, method, host, path, query, name, value string) {
		r := &http.Request{
			Method: method, Host: host, URL: &url.URL{Scheme: "http", Host: "backend", Opaque: path, RawQuery: query},
			Header: http.Header{"User-Agent": nil, "Cookie": {"b", "a"}, "Via": {""}},
		}
		r.Header[name] = []string{value, "second"}
		var got requestHead
		if got.encode(r) != nil {
			return
		}
		var want bytes.Buffer
		if err := r.Write(&want); err != nil || !bytes.Equal(got.bytes, want.Bytes()) {
			t.Errorf("got  %q\nwant %q, %v", got.bytes, want.Bytes(), err)
		}
	})
}
