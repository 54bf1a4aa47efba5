package httplimit_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

type thirdParty func() *http.Response

func (p thirdParty) RoundTrip(*http.Request) (*http.Response, error) { return p(), nil }

// get returns the response to one request through a Transport.
func get(t *testing.T, w *fixture, party thirdParty) *http.Response {
	client := http.Client{Transport: &httplimit.Transport{Class: w.class(t, "low"), Base: party}}
	response, err := client.Get("http://127.0.0.1/")
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func TestATransportPausesHoweverTheThirdPartyAsksForIt(t *testing.T) {
	for _, refusal := range adapttest.Refusals() {
		t.Run(refusal.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFixture()
				origin := w.budgets[0].Limiter.Origin()
				judge := adapttest.Adapt(origin)
				for range adapttest.RefusalsForAPause {
					response := get(t, w, func() *http.Response {
						return &http.Response{StatusCode: refusal.Status, Header: refusal.Header.Clone(), Body: io.NopCloser(strings.NewReader(refusal.Body))}
					})
					body, err := io.ReadAll(response.Body)
					response.Body.Close()
					if response.StatusCode != refusal.Status || len(response.Header) != len(refusal.Header) || string(body) != refusal.Body || err != nil {
						t.Fatalf("the caller gets %d, %v, %q and %v", response.StatusCode, response.Header, body, err)
					}
				}
				refusal.Check(t, judge())
			})
		})
	}
}

func jsonError(body io.ReadCloser) thirdParty {
	return func() *http.Response {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Content-Type": {"application/json"}}, Body: body}
	}
}

func TestATransportReadsOnlyTheStartOfALongError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture()
		adapttest.Adapt(w.budgets[0].Limiter.Origin())
		sent, broken := bytes.Repeat([]byte("0123456789"), 100_000), errors.New("broken")
		source := bytes.NewReader(sent)
		response := get(t, w, jsonError(io.NopCloser(io.MultiReader(source, iotest.ErrReader(broken)))))
		defer response.Body.Close()
		if read := len(sent) - source.Len(); read > 16<<10 {
			t.Errorf("%d bytes were read ahead", read)
		}
		if got, err := io.ReadAll(response.Body); !bytes.Equal(got, sent) || !errors.Is(err, broken) {
			t.Errorf("the caller gets %d bytes and %v", len(got), err)
		}
	})
}

func TestAStalledErrorDoesNotBlockATransport(t *testing.T) {
	for _, reads := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture()
			adapttest.Adapt(w.budgets[0].Limiter.Origin())
			body, sender := io.Pipe()
			go func() {
				io.WriteString(sender, `{"error":`)
				if reads {
					time.Sleep(time.Hour)
					io.WriteString(sender, `{}}`)
					sender.Close()
				}
			}()
			began := time.Now()
			response := get(t, w, jsonError(body))
			defer response.Body.Close() // the bubble fails if that leaves a goroutine behind
			if took := time.Since(began); took > time.Second {
				t.Errorf("the response took %v", took)
			}
			if !reads {
				return
			}
			if got, err := io.ReadAll(response.Body); string(got) != `{"error":{}}` || err != nil {
				t.Errorf("the caller gets %q and %v", got, err)
			}
		})
	}
}
