//go:build slow

package web

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func testRefusedKeysAreListed(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{Keys: someKeys{}}, func(s *api.Status) { s.Keys = &api.KeyCounter{} })
	b.open()
	for _, want := range []string{"100/min per header <b>X-Key", "refused 12,345 requests", "7 requests had to wait", api.Fingerprint("per-key", 1<<60), "blocked", "no key", "would have refused 1 request", "2001:db8:aaaa:bbbb::/64", "No answer from syd, old", "Partial: lacks syd, old"} {
		b.waitForText("#keys-panel", want)
	}
	b.screenshot("keys")
	b.size(360, 740, true)
	b.expectNoOverflow()
	b.screenshot("keys-phone")
	backend.set(func(s *scripted) {
		s.edit = func(s *api.Status) {
			s.Budgets, s.Keys = nil, &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "per-key"}}}
		}
	})
	b.wait(`document.querySelector('.plot-panel').hidden && !document.querySelector('#keys-panel').hidden`)
	b.expectNoErrors()
}
