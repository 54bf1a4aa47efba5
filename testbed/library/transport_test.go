package library

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
)

// thirdParty responds to every request with one status.
type thirdParty struct{ status, received int }

func (p *thirdParty) RoundTrip(*http.Request) (*http.Response, error) {
	p.received++
	return &http.Response{StatusCode: p.status, Body: http.NoBody}, nil
}

func TestATransportPacesRequestsAndReportsTheirResponses(t *testing.T) {
	for status, want := range map[int][2]int{200: {1090, 1101}, 503: {1, 700}} {
		synctest.Test(t, func(t *testing.T) {
			n := openForTest(t, subak.Config{Budgets: []subak.Budget{{Name: "origin", Limit: "100/s", Adapt: &subak.Adapt{}}}})
			party := &thirdParty{status: status}
			client := http.Client{Transport: &httplimit.Transport{Class: classOf(t, n, "default"), Base: party}}
			for began := time.Now(); time.Since(began) < 10*time.Second; {
				if _, err := client.Get("http://127.0.0.1/"); err != nil {
					t.Fatal(err)
				}
			}
			if party.received < want[0] || party.received > want[1] {
				t.Errorf("status %d: %d requests in 10 s, want %v", status, party.received, want)
			}
		})
	}
}

func TestATransportDoesNotSendWhatItCannotAdmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class := classOf(t, openForTest(t, subak.Config{Budgets: []subak.Budget{{Name: "origin", Limit: "10/s"}}}), "default")
		drain(class)
		for _, class := range []*limit.Class{class, nil} {
			party := &thirdParty{status: 200}
			client := http.Client{Timeout: 500 * time.Millisecond, Transport: &httplimit.Transport{
				Base:     party,
				Classify: func(*http.Request) (*limit.Class, limit.Call) { return class, limit.Call{Cost: 9, Tenant: "ann"} },
			}}
			body, upload := io.Pipe()
			_, err := client.Post("http://127.0.0.1/", "text/plain", body)
			if err == nil || errors.Is(err, context.DeadlineExceeded) != (class != nil) || party.received > 0 {
				t.Errorf("%d requests were sent, and the error is %v", party.received, err)
			}
			upload.Close()
			if _, err := body.Read(nil); !errors.Is(err, io.ErrClosedPipe) {
				t.Error("the body is still open")
			}
		}
	})
}

// slowParty takes 300 ms for each request, and counts those that it has received and completed.
type slowParty struct{ received, completed atomic.Int64 }

func (p *slowParty) serve(ctx context.Context) error {
	p.received.Add(1)
	select {
	case <-time.After(300 * time.Millisecond):
		p.completed.Add(1)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *slowParty) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := p.serve(r.Context()); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func TestAnOverloadedClientSpendsTheCapOnCallsThatSucceed(t *testing.T) {
	const timeout = 3 * time.Second
	viaTransport := func(call limit.Call) func(*limit.Class, *slowParty) error {
		return func(class *limit.Class, party *slowParty) error {
			classify := func(*http.Request) (*limit.Class, limit.Call) { return class, call }
			client := http.Client{Timeout: timeout, Transport: &httplimit.Transport{Classify: classify, Base: party}}
			response, err := client.Get("http://127.0.0.1/")
			if err != nil {
				return err
			}
			return response.Body.Close()
		}
	}
	for name, call := range map[string]func(*limit.Class, *slowParty) error{
		"HTTP":               viaTransport(limit.Call{}),
		"HTTP with a tenant": viaTransport(limit.Call{Tenant: "ann"}),
		"gRPC": func(class *limit.Class, party *slowParty) error {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			send := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				return party.serve(ctx)
			}
			return grpclimit.Config{Class: class}.UnaryClient()(ctx, "/a.B/C", nil, nil, nil, send)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				class := classOf(t, openForTest(t, subak.Config{Budgets: []subak.Budget{{Name: "origin", Limit: "10/s"}}}), "default")
				var party slowParty
				var calls sync.WaitGroup
				for range 15 * 20 {
					calls.Go(func() { _ = call(class, &party) })
					time.Sleep(time.Second / 15)
				}
				calls.Wait()
				if sent, completed := party.received.Load(), party.completed.Load(); completed != sent || sent < 200 {
					t.Errorf("%d of %d sent calls succeeded, want all of at least 200", completed, sent)
				}
			})
		})
	}
}
