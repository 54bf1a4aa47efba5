package subak_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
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
