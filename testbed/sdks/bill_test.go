//go:build sdks

package sdks

import (
	"fmt"
	"net/http"
	"strings"
)

func isEstimate(b bill) bool { return b.estimated > 0 }

func isMarked(b bill) bool { return b.estimated > 0 || b.unpriced > 0 }

func pollInBackground(m *team) {
	m.t.Cleanup(m.mock.finishWork)
	for _, fields := range []object{{"max_output_tokens": 20}, with(m.webSearch, object{"max_output_tokens": 100_000, "service_tier": "priority"})} {
		id := idOf(m.do("responses.create", with(m.question(fields), object{"background": true})))
		poll := func(want string) {
			for range 2 * len(allNodes) {
				if r := m.try(invoke("responses.retrieve", id)); at[string](r.Value, "status") != want {
					m.t.Errorf("want a %s response: %.200s", want, encode(r))
				}
			}
		}
		poll("queued")
		m.mock.finishWork()
		poll("completed")
		m.paysTheInvoice()
	}
	m.do("responses.create", m.question(object{"background": true}))
	delete(m.owed, m.name)
	m.awaitBill("an estimate for a response that nobody fetches", isEstimate)
}

func chooseDearerModes(m *team) {
	for _, fields := range m.dearerModes {
		for _, api := range m.apis {
			body := with(api.body(user(m.prompt(5000))), fields, m.caching)
			m.must(api.create(body))
			m.must(api.stream(body))
		}
		m.paysTheInvoice()
	}
}

func searchTheWeb(m *team) {
	for i := range 2 {
		m.must(m.apis[0].alternate(i, m.question(m.webSearch)))
		m.paysTheInvoice()
	}
}

func cancelStream(first *team) {
	for _, api := range first.apis {
		m := first.newTeam(first.t)
		body := with(api.body(user(m.prompt(50_000))), m.caching)
		m.must(api.create(body))
		stated := m.invoice()

		m.mock.setModes(m.t, endless, endless)
		cancelled := api.create(with(body, object{"stream": true}))
		cancelled.Cancel = true
		m.must(cancelled)
		b := m.awaitBill("two calls and an estimate", func(b bill) bool { return b.calls == 2 && isEstimate(b) })
		if certain := b.usd - b.estimated; certain < stated-1e-6 || certain > m.invoice() {
			m.t.Errorf("$%.6f is not marked as estimated; want $%.6f to $%.6f", certain, stated, m.invoice())
		}
		// Anthropic states the cached tokens at the start, so only the output is in doubt.
		if m.sdk == "anthropic" && b.usd > m.invoice()+allowedOutput*price(body, "output_cost_per_token") {
			m.t.Errorf("the invoice is $%.6f, and the bill %s", m.invoice(), b.lines)
		}
	}
}

func runBatch(m *team) {
	m.t.Cleanup(m.mock.finishWork)
	id := idOf(m.must(m.prepareBatch(m.question(nil), m.question(nil), m.questionAbout(m.newFile("notes")))))
	for range allNodes {
		m.do(m.batches+".retrieve", id)
	}
	m.awaitBill("a mark for the running batch", isMarked)
	m.mock.finishWork()
	for range allNodes {
		if n := m.countResults(id); n != 3 {
			m.t.Errorf("the batch has %d of 3 results", n)
		}
	}
	m.paysTheInvoice()
}

func useAudio(m *team) {
	for _, call := range []invocation{speech(), transcription("json")} {
		m.must(call)
		m.paysTheInvoice()
	}
	m = m.newTeam(m.t)
	m.must(transcription("text"))
	m.awaitBill("a mark for a transcript without a duration", isMarked)
}

func overspend(m *team) {
	m.t.Cleanup(m.mock.finishWork)
	m.name = "poor"
	api, file := m.apis[0], m.newFile("notes")
	paid := []invocation{api.create(m.question(nil)), m.prepareBatch(m.question(nil))}
	if m.sdk == "openai" {
		paid = append(paid, speech(), transcription("json"), api.create(m.question(object{"background": true})))
	}
	m.must(api.create(m.question(object{api.maxTokens: 110_000})))
	m.awaitBill("more than the limit", func(b bill) bool { return b.usd > 1 })
	m.awaitUsed(1)
	for _, call := range paid {
		for _, rule := range []string{"none", "allow"} {
			if status := m.refused(invoke(call.Method, call.Args[0], underRule(rule))); status != http.StatusPaymentRequired {
				m.t.Errorf("%s under the rule %s: status %d", call.Method, rule, status)
			}
		}
	}
	m.do(m.downloadFile, file) // costs nothing
}

// awaitUsed waits until every node has counted at least that many dollars for the team's month.
func (m *team) awaitUsed(least float64) {
	m.t.Helper()
	for node := range allNodes {
		m.eventually(func() (bool, string) {
			used := m.used(node, m.name)["spend/month"]
			return dollars(used) >= least, "the limit has counted $" + used
		})
	}
}

func useUnpriced(m *team) {
	for _, fields := range []object{m.webSearch, m.dearerModes[0]} {
		if status := m.refused(m.apis[0].create(m.question(with(fields, object{"model": "model-without-fees"})))); status != http.StatusForbidden {
			m.t.Errorf("%v: status %d", fields, status)
		}
	}
}

// The provider states no usage here, so that the estimate stays on the bill.
func escapePrompt(first *team) {
	first.mock.setModes(first.t, silent, silent)
	api := first.apis[len(first.apis)-1]
	var teams []*team
	for _, escape := range []bool{false, true} {
		m := first.newTeam(first.t)
		call := api.create(api.body(user(strings.Repeat("Привет, 世界 🌾 ", 500))), underRule("body"))
		call.Escape = escape
		m.must(call)
		m.awaitBill("a call", func(b bill) bool { return b.usd > 0 })
		teams = append(teams, m)
	}
	charged := func(m *team) string {
		return fmt.Sprintf("$%.6f and %s tokens", m.billOf(m.name).usd, m.used(0, m.name)["volume/month"])
	}
	first.eventually(func() (bool, string) {
		plain, escaped := charged(teams[0]), charged(teams[1])
		return plain == escaped, plain + " in UTF-8, " + escaped + " with escapes"
	})
}
