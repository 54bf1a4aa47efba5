package gate_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

const (
	aGet  = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	aPost = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc"
	// generous is a timeout that expires only if the code under test is broken.
	generous = 20 * time.Second
)

// origin runs h on net/http's own server, which cancels a request when its client closes.
func origin(t *testing.T, h http.HandlerFunc) *url.URL {
	s := httptest.NewServer(h)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return mustURL(s.URL)
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// dialProxy connects to a new proxy in front of h.
func dialProxy(t *testing.T, secure bool, h http.HandlerFunc) (halfCloser, *bufio.Reader) {
	cfg, client := gate.Config{Backends: to(origin(t, h))}, &tls.Config{ServerName: "127.0.0.1"}
	if secure {
		cfg.TLS, client.RootCAs = certificate(t)
	}
	u, _ := serveWith(t, cfg, newFixture(t, 10, 10).gate(cfg))
	c, _ := rawBytes(t, u, "")
	c.SetDeadline(time.Now().Add(generous))
	if secure {
		c = tls.Client(c, client)
	}
	return c.(halfCloser), bufio.NewReader(c)
}

func await(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(generous):
		t.Fatal("waited in vain until " + what)
	}
}

func TestNothingAfterACompleteRequestCancelsIt(t *testing.T) {
	const chunked = "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"
	for name, tc := range map[string]struct {
		request, after string
		want           []int
	}{
		"EOF":                     {aGet, "", []int{200}},
		"EOF in HTTP/1.0":         {"GET / HTTP/1.0\r\n\r\n", "", []int{200}},
		"CRLF":                    {aPost, "\r\n", []int{200}},
		"LF":                      {aPost, "\n", []int{200}},
		"NUL":                     {aPost, "\x00", []int{200}},
		"line ends and a request": {chunked, "\r\n\n\r\n\r\n" + aGet, []int{200, 200}},
		"a line end first":        {"\r\n" + aGet, aPost + aGet, []int{200, 200, 200}},
		"a misframed request":     {aPost, "GET / HTTP/1.1\r\nHost: a\n\n", []int{200, 400}},
		"half a request":          {aPost, "GET / HT", []int{200, 400}},
		"endless line ends":       {aPost, strings.Repeat("\r\n", 9000) + aGet, []int{200}},
	} {
		for _, how := range []string{"at once", "later", "later over TLS"} {
			t.Run(name+" "+how, func(t *testing.T) {
				arrived, sent := make(chan struct{}, 3), make(chan struct{})
				c, r := dialProxy(t, how == "later over TLS", func(w http.ResponseWriter, r *http.Request) {
					reads(w, r)
					arrived <- struct{}{}
					<-sent
				})
				if how == "at once" {
					io.WriteString(c, tc.request+tc.after)
				} else {
					io.WriteString(c, tc.request)
					await(t, "the origin has the request", arrived)
					io.WriteString(c, tc.after)
				}
				c.CloseWrite()
				close(sent)
				if got := statuses(r); !slices.Equal(got, tc.want) {
					t.Errorf("answers %v, want %v", got, tc.want)
				}
			})
		}
	}
}

func TestAClientThatClosedItsHalfGetsASlowResponseIntact(t *testing.T) {
	t.Parallel()
	probed := make(chan struct{})
	c, r := dialProxy(t, true, func(w http.ResponseWriter, _ *http.Request) {
		<-probed
		w.WriteHeader(http.StatusContinue)
	})
	io.WriteString(c, aGet+aGet)
	c.CloseWrite()
	r.Peek(1)
	close(probed)
	if got, want := statuses(r), []int{100, 200, 100, 200}; !slices.Equal(got, want) {
		t.Errorf("answers %v, want %v", got, want)
	}
}

func TestAClientThatIsGoneFreesTheOrigin(t *testing.T) {
	t.Parallel()
	var freed []chan struct{}
	for _, secure := range []bool{false, true} {
		for _, text := range []string{aGet, aPost + "\r\n", aGet + aGet, aGet + strings.Repeat("x", 9000)} {
			arrived, free := make(chan struct{}), make(chan struct{})
			c, _ := dialProxy(t, secure, func(w http.ResponseWriter, r *http.Request) {
				reads(w, r)
				close(arrived)
				<-r.Context().Done()
				close(free)
			})
			io.WriteString(c, text)
			await(t, "the origin has the request", arrived)
			c.Close()
			freed = append(freed, free)
		}
	}
	for i, free := range freed {
		await(t, fmt.Sprintf("origin %d is free", i), free)
	}
}

func TestAKeptConnectionIsWatchedToo(t *testing.T) {
	arrived, free := make(chan struct{}), make(chan struct{})
	c, _ := dialProxy(t, false, func(w http.ResponseWriter, r *http.Request) {
		reads(w, r)
		if r.Method == http.MethodPost {
			close(arrived)
			<-r.Context().Done()
			close(free)
		}
	})
	io.WriteString(c, aGet+aPost)
	await(t, "the origin has the second request", arrived)
	c.Close()
	await(t, "the origin is free", free)
}

func TestUnreadBytesDoNotCostAClientTheEndOfItsResponse(t *testing.T) {
	const size = 4 << 20
	c, r := dialProxy(t, false, func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, size)) })
	io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"+strings.Repeat("x", 20_000))
	if n, err := io.Copy(io.Discard, r); err != nil || n < size {
		t.Errorf("%d bytes, %v", n, err)
	}
}

func TestAResponseBeforeTheEndOfTheBodySaysThatTheConnectionCloses(t *testing.T) {
	g := newFixture(t, 10, 10).gate(gate.Config{Backends: to(origin(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusUnauthorized)
	}))})
	_, r := rawBytes(t, serve(t, g), strings.TrimSuffix(aPost, "c"))
	if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusUnauthorized || !res.Close {
		t.Errorf("%+v, %v", res, err)
	}
}

func TestHTTP10GetsNoInformationalResponse(t *testing.T) {
	c, r := dialProxy(t, false, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade")+r.Header.Get("Expect") != "" {
			t.Errorf("the origin is asked for one: %v", r.Header)
		}
		for _, code := range []int{100, 102, 103} {
			w.WriteHeader(code)
		}
		reads(w, r)
	})
	io.WriteString(c, "POST / HTTP/1.0\r\nExpect: 100-continue\r\nConnection: upgrade\r\nUpgrade: websocket\r\nContent-Length: 1\r\n\r\nx")
	if got := statuses(r); !slices.Equal(got, []int{200}) {
		t.Errorf("answers %v", got)
	}
}
