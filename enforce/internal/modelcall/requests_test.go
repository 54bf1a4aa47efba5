package modelcall_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/objects"
)

func typed(kind string) http.Header { return http.Header{"Content-Type": {kind}} }

const form = "multipart/form-data; boundary=B"

func TestABodyIsSearchedForIDsOnlyWhereItMayHaveThemOrIsolationRequiresIt(t *testing.T) {
	const large, unknown = proxy.BodyMax + 1, "POST /other"
	batch := "--B\r\nContent-Disposition: form-data; name=\"purpose\"\r\n\r\nbatch\r\n--B--\r\n"
	one, several, isolated := objects.Policy{}, objects.Policy{Several: true}, objects.Policy{Isolate: true}
	for name, c := range map[string]struct {
		policy   objects.Policy
		exchange exchange
		want     bool
	}{
		"a provider's route":       {one, exchange{route: chat, body: "{}"}, true},
		"JSON of unknown length":   {one, exchange{route: chat, body: "{}", length: -1}, true},
		"no type":                  {one, exchange{route: chat, body: "{}", length: -1, header: typed("")}, true},
		"a small form":             {one, exchange{route: chat, body: "--B--", header: typed(form)}, true},
		"a form of unknown length": {one, exchange{route: chat, body: "--B--", length: -1, header: typed(form)}, false},
		"the same, isolated":       {isolated, exchange{route: chat, body: "--B--", length: -1, header: typed(form)}, true},
		"too large":                {one, exchange{route: chat, body: "{}", length: large}, false},
		"another route":            {one, exchange{route: unknown, body: "{}"}, false},
		"with several backends":    {several, exchange{route: unknown, body: "{}"}, true},
		"but not JSON":             {several, exchange{route: unknown, body: "a", header: typed("text/plain")}, false},
		"or of unknown length":     {several, exchange{route: unknown, body: "{}", length: -1}, false},
		"an upload":                {isolated, exchange{route: "POST /v1/files", body: "--B--", header: typed(form)}, false},
		"an upload as JSON":        {isolated, exchange{route: "POST /v1/files", body: "{}"}, true},
		"the input of a batch":     {isolated, exchange{route: "POST /v1/files", body: batch, header: typed(form)}, true},
		"a huge one":               {isolated, exchange{route: "POST /v1/files", body: batch, length: large, header: typed(form)}, false},
	} {
		g := newGateway(t)
		g.Objects, g.Bills, g.charges = &c.policy, false, nil
		g.admit(&c.exchange)
		if got := c.exchange.in.BodyRead; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestAnIsolatedTeamSeesNoFineTunedModelsAndLinksLeadBackToTheGateway(t *testing.T) {
	g := isolating(t)
	models := &exchange{route: "GET /v1/models", response: `{"data":[{"id":"lark"},{"id":"ft:lark:acme::1"}]}`}
	g.send(models)
	if !strings.Contains(models.delivered, `"lark"`) || strings.Contains(models.delivered, "acme") || models.forwarded.Header.Get("Accept-Encoding") != "identity" {
		t.Errorf("got %s", models.delivered)
	}
	for want, header := range map[string]http.Header{
		"http://example.com/": nil, "https://ai.example/": {"X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"ai.example,inner"}},
	} {
		x := &exchange{
			route: "POST /v1/messages/batches", body: `{"requests":[{"params":{"model":"lark","max_tokens":1}}]}`, header: header,
			response: `{"id":"msgbatch_1","type":"message_batch","results_url":"https://api.anthropic.com/v1/messages/batches/msgbatch_1/results"}`,
		}
		status := g.send(x)
		if !strings.Contains(x.delivered, want) {
			t.Errorf("got %d %s, want a link to %s", status, x.delivered, want)
		}
	}
}

func TestATeamsFilesStayAtOneBackendWhileOtherCallsAreSpread(t *testing.T) {
	g, other := isolating(t), &exchange{route: "POST /v1/embeddings", body: `{"model":"lark"}`}
	_, first := g.upload()
	for range 3 {
		if _, host := g.upload(); host != first {
			t.Errorf("got %s after %s", host, first)
		}
	}
	g.admit(other)
	if other.in.Placement != (proxy.Placement{}) {
		t.Errorf("a call without objects has the placement %+v", other.in.Placement)
	}
}

func TestAForgedTagDoesNotLeadToTheBackendOfAnotherRule(t *testing.T) {
	g := newGateway(t)
	g.Objects.Several = true
	id, host := g.upload()
	former := g.backends
	g.setBackends("c.invalid")
	g.BackendSets = []charging.BackendSet{g.backends, former}
	for secret, want := range map[string]string{"secret": host, "another secret": "c.invalid"} {
		g.TagKeys.Store(&objects.Keys{List: []*objects.Key{objects.NewKey([]byte(secret))}})
		x := &exchange{route: "GET /v1/files/" + id}
		if status := g.send(x); status != 200 || x.forwarded.URL.Host != want {
			t.Errorf("%s: got %d, want 200 from %s", secret, status, want)
		}
	}
}

func TestOnlyACallToAModelFailsOverAndOnlySynchronousInferenceIsRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		exchange        exchange
		moves, repeated bool
	}{
		"a completion":      {exchange{route: chat, body: `{"model":"lark"}`}, true, true},
		"without a model":   {exchange{route: chat, body: `{}`}, true, true},
		"in the background": {exchange{route: "POST /v1/responses", body: `{"model":"lark","background":true}`}, true, false},
		"an unknown API":    {exchange{route: "POST /other", body: `{"model":"lark"}`}, true, false},
		"no model at all":   {exchange{route: "POST /other", body: `{}`}, false, false},
		"counting tokens":   {exchange{route: "POST /v1/messages/count_tokens", body: `{"model":"lark"}`}, false, false},
	} {
		g := newGateway(t)
		g.Prices, g.Spending, g.Bills = nil, nil, false
		if status := g.send(&c.exchange); status != 200 || c.exchange.options.Failover != c.moves || c.exchange.options.Repeatable != c.repeated {
			t.Errorf("%s: got %d with %+v", name, status, c.exchange.options)
		}
	}
}

func TestOnlyAMeasuredCallHasAForecastAndAPricer(t *testing.T) {
	for name, x := range map[string]*exchange{
		"allowed": {route: chat, body: `{"model":"lark"}`, exempt: true},
		"denied":  {route: chat, body: `{"model":"lark"}`, denied: true},
		"free":    {route: "POST /v1/messages/count_tokens", body: `{"model":"lark"}`},
		"a batch": {route: "POST /v1/batches", body: `{}`},
	} {
		newGateway(t).admit(x)
		if x.call.ForBill().Forecast != nil || x.call.ForBill().Pricer != nil || x.denied && x.call.Tracked() {
			t.Errorf("%s: got %+v", name, x.call.ForBill())
		}
	}
}

// A key with a cent left can pay for a short call, but not for work whose price is unknown.
func TestWorkWithoutAnEstimateIsRefused(t *testing.T) {
	const short = `{"model":"lark","max_tokens":10}`
	for name, c := range map[string]struct {
		exchange exchange
		want     int
	}{
		"a short call":          {exchange{route: chat, body: short}, 200},
		"allowed":               {exchange{route: chat, body: short, exempt: true}, 200},
		"training":              {exchange{route: "POST /v1/fine_tuning/jobs", body: short}, 403},
		"allowed training":      {exchange{route: "POST /v1/fine_tuning/jobs", body: short, exempt: true}, 403},
		"training a free model": {exchange{route: "POST /v1/fine_tuning/jobs", body: `{"model":"free"}`}, 200},
	} {
		g := newGateway(t)
		g.send(&exchange{route: chat, body: short, exempt: true, response: `{"usage":{"prompt_tokens":999000,"completion_tokens":0}}`})
		if got := g.admit(&c.exchange); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestTheRefusalOfAnAllowedCallNamesTheModelThatLacksAPrice(t *testing.T) {
	x := &exchange{route: chat, body: `{"model":"wren","max_tokens":10}`, exempt: true}
	if got := newGateway(t).admit(x); got != http.StatusForbidden || !strings.Contains(x.in.Problem.Detail, `"wren" has no price`) {
		t.Errorf("got %d, %+v", got, x.in.Problem)
	}
}

func TestAnAllowedCallWithoutStatedUsageIsBilledForItsText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, text := newGateway(t), strings.Repeat("word ", 100)
		g.send(&exchange{
			route: chat, body: `{"model":"lark","messages":[{"role":"user","content":"` + text + `"}]}`, exempt: true,
			response: `{"choices":[{"message":{"content":"` + text + `"}}]}`,
		})
		if got := g.totals(); got.billed < 2000 || got.billed > 4000 || got.money != got.billed || got.unpriced != 0 {
			t.Errorf("got %+v for about 250 tokens", got)
		}
	})
}
