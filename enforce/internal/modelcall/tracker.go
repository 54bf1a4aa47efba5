package modelcall

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Tracker replaces the costMeter of a request whose price a charging.Measurement cannot supply:
// one that starts a job (jobstart.go), fetches a job (jobfetch.go), uploads a batch's input (jobinput.go), or
// has no charge that measures tokens (unmeasured.go).
// Its methods run on the handler's goroutine, in this order.
type Tracker interface {
	// Costs returns the estimates that the caller's key limits must cover. It is empty for a free request.
	Costs() []keycheck.Cost
	// Unpriced returns nil if Costs covers all of the work, and otherwise the reason for which a limit in
	// dollars refuses it.
	Unpriced() error
	// Begin is called once the request is admitted. keys may be nil. It may edit the request's headers.
	Begin(client context.Context, h http.Header, keys *keycheck.Check)
	// OnResponse may wrap the body of the response from the given host.
	OnResponse(res *http.Response, host string)
	// End is always called after Begin. sent is set if a backend may have received the request.
	End(sent bool)
}

// Accounts is where a [Tracker] records usage.
type Accounts struct {
	Spending *spending.Store
	Prices   *pricing.List     // nil if no prices are configured
	Keys     *keylimit.Service // may be nil
	Log      *slog.Logger
}

// appendPrice appends an estimate in microdollars, unless the work is free.
func appendPrice(to []keycheck.Cost, forPrompt, forOutput int64) []keycheck.Cost {
	if forPrompt == 0 && forOutput == 0 {
		return to
	}
	return append(to, keycheck.Cost{Budget: policy.Priced, Units: max(forPrompt, 1), OutputMargin: forOutput, Varies: true})
}

// admit returns the price of a request that can still be refused. It returns nil without an error if no
// prices are configured.
func (a *Accounts) admit(req *llm.Request) (*pricing.Price, error) {
	if a.Prices == nil {
		return nil, nil
	}
	return spending.Admit(a.Prices, req)
}

// callOf prices work that can no longer be refused. Without a price, it is marked as unpriced.
func (a *Accounts) callOf(req llm.Request, u *llm.Usage) spending.Call {
	req.Model = cmp.Or(req.Model, u.Model)
	if a.Prices == nil {
		return spending.CallOf(nil, nil, &req, u)
	}
	price, err := spending.PriceOf(a.Prices, &req)
	if err != nil && a.Prices.Lookup(u.Model) != nil {
		price, err = a.Prices.Lookup(u.Model), nil
	}
	c := spending.CallOf(a.Prices, price, &req, u)
	if err != nil && !c.Empty() {
		c.Unpriced = append(c.Unpriced, "model:"+cmp.Or(req.Model, "unnamed"))
	}
	return c
}

// exchange is the state that all trackers keep about their request.
type exchange struct {
	client context.Context // canceled when the client disconnects
	keys   *keycheck.Check
	status int // 0 until a response arrives
}

func (x *exchange) Begin(client context.Context, h http.Header, keys *keycheck.Check) {
	x.client, x.keys = client, keys
	h.Set("Accept-Encoding", "identity")
}

// detached returns the context for bookkeeping, which a client must not be able to interrupt. The key
// counter bounds its own waits.
func (x *exchange) detached() context.Context { return context.WithoutCancel(x.client) }

// mayHaveWorked reports whether the provider accepted the request, or the client left before that was
// known.
func (x *exchange) mayHaveWorked(sent bool) bool {
	if x.status == 0 {
		return sent && x.client.Err() != nil
	}
	return x.status < http.StatusMultipleChoices
}

// tap copies a response's body to a reader. atEnd, unless it is nil, is called once if the body is
// complete. Both run before the client receives the bytes, so its next request sees their effects.
func tap(res *http.Response, to jsonscan.Writer, atEnd func()) {
	if encoding := res.Header.Get("Content-Encoding"); encoding == "" || encoding == "identity" {
		res.Body = &tappedBody{res.Body, to, atEnd, res.ContentLength}
	}
}

type tappedBody struct {
	io.ReadCloser
	to     jsonscan.Writer
	atEnd  func()
	unread int64 // negative if the length is unknown
}

func (b *tappedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.to.Write(p[:n])
	if b.unread -= int64(n); b.atEnd != nil && (b.unread == 0 || errors.Is(err, io.EOF)) {
		b.atEnd()
		b.atEnd = nil
	}
	return n, err
}
