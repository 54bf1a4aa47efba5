package gate_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/memnet"
)

// pipes is an in-memory listener with its clients, so that hours can pass in virtual time.
type pipes struct{ *memnet.Listener }

// newPipes limits the window, so that a client that stops reading stalls the server.
func newPipes() *pipes { return &pipes{memnet.NewListener(32 << 10)} }

func (l *pipes) dial(ctx context.Context, address string) (net.Conn, error) {
	return l.Dial(ctx, "tcp", address)
}

func (l *pipes) transport(t *testing.T, h2 bool) *http.Transport {
	tr := &http.Transport{DialContext: l.Dial, Protocols: new(http.Protocols)}
	tr.Protocols.SetHTTP1(!h2)
	tr.Protocols.SetUnencryptedHTTP2(h2)
	t.Cleanup(tr.CloseIdleConnections)
	return tr
}

func servePipes(t *testing.T, h http.Handler) *pipes {
	l, _ := servePipesWith(t, gate.Config{}, h)
	return l
}

func servePipesWith(t *testing.T, cfg gate.Config, h http.Handler) (*pipes, *httpserver.Server) {
	srv, err := newServer(t, cfg, likeGate{h})
	if err != nil {
		t.Fatal(err)
	}
	l := newPipes()
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	return l, srv
}

func proxyPipes(t *testing.T, lim gate.Limits, back http.RoundTripper) *pipes {
	deps := newFixture(t, 10, 10).deps()
	deps.Transport = back
	g, err := gate.New(gate.Config{Backends: to(mustURL("http://origin")), OnUnknown: gate.UnknownAllow, Limits: lim}, deps)
	if err != nil {
		t.Fatal(err)
	}
	l, _ := servePipesWith(t, gate.Config{Limits: lim}, g)
	return l
}

// quietCall opens a two-way stream and sends nothing. The server sends a message after
// each pause and then ends the call.
func quietCall(t *testing.T, lim gate.Limits, pauses ...time.Duration) (messages int, end error) {
	back := newPipes()
	srv := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		for _, d := range pauses {
			select {
			case <-time.After(d):
				s.SendMsg(&emptypb.Empty{})
			case <-s.Context().Done():
			}
		}
		return nil
	}))
	go srv.Serve(back)
	defer srv.Stop()
	conn, err := grpc.NewClient("passthrough:proxy", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(proxyPipes(t, lim, back.transport(t, true)).dial))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/chat.Room/Join")
	for err == nil {
		if err = s.RecvMsg(&emptypb.Empty{}); err == nil {
			messages++
		}
	}
	return messages, err
}

func TestAnIdleCallStaysOpenUntilTheServerEndsIt(t *testing.T) {
	for _, pauses := range [][]time.Duration{nil, {10 * time.Minute, 10 * time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			n, err := quietCall(t, gate.Limits{}, pauses...)
			if took := time.Since(begin); n != len(pauses) || !errors.Is(err, io.EOF) || took != time.Duration(n)*10*time.Minute {
				t.Errorf("%d of %d messages, then %v after %v", n, len(pauses), err, took)
			}
		})
	}
}

func TestABodyMayBeIdleOnceItsResponseHasBegun(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Second) }) // net/http waits before it closes a connection with an unread body
			back := servePipes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				http.NewResponseController(w).Flush()
				io.CopyN(w, r.Body, 2)
			}))
			body, speak := io.Pipe()
			defer speak.Close()
			client := http.Client{Transport: proxyPipes(t, gate.Limits{}, back.transport(t, true)).transport(t, h2), Timeout: time.Hour}
			res, err := client.Post("http://proxy", "application/x-ndjson", body)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
			io.WriteString(speak, "{}")
			got, err := io.ReadAll(res.Body)
			res.Body.Close()
			if string(got) != "{}" || err != nil {
				t.Errorf("HTTP/2 %v: %q, %v", h2, got, err)
			}
		})
	}
}
