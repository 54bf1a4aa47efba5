//go:build slow

package web

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

func testFreezeAsksFirstAndShows(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{}, nil)
	frozen := func() (on bool) {
		backend.set(func(s *scripted) { on = s.frozen })
		return on
	}
	b.open()
	b.do(chromedp.Click("#freeze"), chromedp.WaitVisible("#confirm-yes"))
	b.screenshot("web-confirm")
	if frozen() {
		t.Fatal("frozen before anyone confirmed")
	}
	b.do(chromedp.Click("#confirm-no"), chromedp.WaitNotVisible("#confirm"))
	if frozen() {
		t.Fatal("frozen though cancelled")
	}
	b.do(chromedp.Click("#freeze"), chromedp.WaitVisible("#confirm-yes"), chromedp.Click("#confirm-yes"))
	b.waitForText("#headline", "ams is frozen")
	if !frozen() {
		t.Fatal("the page shows a freeze that the node does not know of")
	}
	b.waitForText("#freeze", "Unfreeze")
	b.expectNoErrors()

	backend.set(func(s *scripted) { s.freezeErr = errors.New("the loop is stopped") })
	b.do(chromedp.Click("#freeze"), chromedp.WaitVisible("#confirm-yes"), chromedp.Click("#confirm-yes"))
	b.wait(`document.querySelector('#confirm-error').innerText.includes('Failed: the loop is stopped')`)
	b.expectNoErrors("500")
}

func testTroubleIsReported(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, func(st *api.Status) {
		st.Digests = 2
		st.Members[1].Agrees, st.Members[1].Digest = false, "00c0ffee"
		st.Members[2].Live = false
		st.Members[2].Gossip = "dead"
		st.Members[2].AgeMillis = 8000
		st.Ready = false
		st.SetReadiness(fault.New("base not proved"))
	})
	b.open()
	for selector, want := range map[string]string{
		"#headline":         "lon is unreachable, and 1 more problem.",
		"#problems":         "ams is not ready: base not proved",
		"#members tbody tr": "lon",
	} {
		b.waitForText(selector, want)
	}
	backend.set(func(s *scripted) {
		s.edit = func(st *api.Status) { st.Budgets[0].SumShare = 21000 }
	})
	b.waitForText("#headline", "Over budget: origin")
	b.screenshot("web-over")
	b.expectNoErrors()
}

func testNoticesAreInTheWordsOfTheNode(t *testing.T, b *browser) {
	calm := fiveCities()
	calm.flood = 0
	backend := setUpDashboard(t, b, calm, Config{SampleEvery: 100 * time.Millisecond}, nil)
	b.open()
	b.wait(`document.title === '✓ ams · Subak' && !document.querySelector('#problems li')`)
	idle := api.Idle{Rate: 125, Cause: api.CauseDown, Nodes: []string{hostileName}, Since: time.Now()}
	idle.Describe("/s", time.Now())
	backend.set(func(s *scripted) {
		s.edit = func(st *api.Status) {
			st.Budgets[0].Idle = []api.Idle{idle}
			st.Budgets[0].Adapt = &api.Adapt{Factor: 0.4, Rate: 400, Words: "lowered since noon", Seen: "it throttles"}
			st.Alarms = []api.Alarm{{Kind: api.AlarmDisk, Words: "the disk is full"}}
			st.PausedConnections = 7
			st.Reload = api.Reload{Problems: []string{"line 7 is wrong"}, NeedRestart: []string{"gossip.tick"}}
		}
	})
	for _, want := range []string{hostileName + " is unreachable", "subak forget", "the disk is full", "line 7 is wrong", "gossip.tick", "lowered since noon", "has paused 7"} {
		b.waitForText("#problems", want)
	}
	b.waitForText("#node-facts", "it throttles")
	b.waitForText("#node-facts", "12 times a message between nodes was skipped")
	b.wait(`document.title === '✗ ams · Subak'`)
	b.expectNoErrors()
}

func testAChangeUnderWayIsReported(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, nil)
	b.open()
	facts := func() string { return b.text("#node-facts") }
	if got := facts(); !strings.Contains(got, "none in progress") || !strings.Contains(got, "matches the cluster") {
		t.Errorf("in quiet times the facts read %q", got)
	}
	backend.set(func(s *scripted) {
		s.edit = func(st *api.Status) {
			st.Epoch.Active = false
			st.Change = "epoch 4-9f31c2aa00000000 is not in force here yet; it waits for fra, " + hostileName
			st.FileDiffers = []string{"node fra: weight 80 -> 60", "budget origin: limit 20000/s -> 10000/s", "3", "4"}
		}
	})
	b.wait(`document.querySelector('#node-facts').innerText.includes('it waits for fra, <img src=x onerror=alert(1)>')`)
	if got := facts(); !strings.Contains(got, "node fra: weight 80 -> 60") || !strings.Contains(got, "and 1 more") || !strings.Contains(got, "acknowledged, not in force yet") {
		t.Errorf("the facts read %q", got)
	}
	b.screenshot("web-change")
	backend.set(func(s *scripted) {
		s.edit = func(st *api.Status) {
			st.Ready = false
			st.Member = false
			st.SetReadiness(fault.New("the epoch in force does not list this node"))
		}
	})
	b.waitForText("#problems", "not ready: the epoch in force does not list this node")
	backend.set(func(s *scripted) {
		s.edit = func(st *api.Status) {
			st.Ready = false
			st.Provisional = true
			st.Epoch = api.Epoch{}
		}
	})
	b.wait(`document.querySelector('#node-facts').innerText.includes('not known yet')`)
	b.expectNoErrors()
}

func testALostConnectionIsShown(t *testing.T, b *browser) {
	backend := &scripted{scene: fiveCities(), sec: 300, ready: true}
	s, err := New(Config{Listen: "127.0.0.1:0"}, backend)
	if err != nil {
		t.Fatal(err)
	}
	stop := runUntil(t, s)
	b.url = "http://" + s.Addr() + "/"
	b.open()
	b.expectNoErrors()
	stop()
	b.wait(`document.querySelector('#link').innerText === 'Connection lost'`)
	if got := b.text("#lost"); !strings.Contains(got, "last data") || !strings.Contains(got, "s ago") {
		t.Errorf("the banner reads %q, want the age of the last data", got)
	}
	if got := b.text("#headline"); got != "Last known: ams is stopping." {
		t.Errorf("the headline reads %q", got)
	}
	b.waitForText("#lost", "ams is stopping")
	b.look("web-lost")

	again := serve(t, Config{Listen: s.Addr()}, backend)
	if again.Addr() != s.Addr() {
		t.Fatalf("the second server listens on %s, want %s", again.Addr(), s.Addr())
	}
	b.wait(`document.querySelector('#link').innerText === 'Live' && document.querySelector('#lost').hidden`)
	b.wait(`!/Last known|stopping/.test(document.querySelector('#headline').innerText)`)
	b.expectNoErrors("ERR_CONNECTION_REFUSED", "ERR_INCOMPLETE_CHUNKED_ENCODING", "ERR_CONNECTION_RESET", "ERR_EMPTY_RESPONSE")
}

func testTheDashboardWorksWithAToken(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{Tokens: Tokens{Admin: []string{"correct horse"}}}, nil)
	b.do(chromedp.Navigate(b.url), chromedp.WaitVisible("#token"))
	b.screenshot("web-login")
	b.do(chromedp.SendKeys("#token", "wrong"+kb.Enter))
	b.wait(`document.querySelector('#login-error').innerText === 'This token is not accepted.'`)
	b.do(chromedp.SendKeys("#token", "correct horse"+kb.Enter))
	b.wait(`document.querySelector('#link').innerText === 'Live'`)
	b.do(chromedp.Click("#freeze"), chromedp.WaitVisible("#confirm-yes"), chromedp.Click("#confirm-yes"))
	b.waitForText("#freeze", "Unfreeze")
	b.clickCell("lon", "uncleared")
	b.wait(`document.querySelectorAll('#explain-body .words li').length === 3`)
	if url := evaluate[string](b, `location.href + document.cookie`); strings.Contains(url, "horse") {
		t.Errorf("the token is in the address or a cookie: %s", url)
	}
	b.do(chromedp.Reload())
	b.wait(`document.querySelector('#link').innerText === 'Live'`) // the tab has kept the token
	b.do(chromedp.Click("#sign-out"), chromedp.WaitVisible("#token"))
	b.do(chromedp.Reload(), chromedp.WaitVisible("#token")) // after signing out, the tab asks for the token again
	b.expectNoErrors("401")
}

func testOffLoopbackTheDashboardAsksForATokenOnlyOverTLS(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{Tokens: Tokens{Admin: []string{"correct horse"}}}, nil)
	b.do(chromedp.Navigate(strings.Replace(b.url, "127.0.0.1", proxyHost, 1)), chromedp.WaitVisible("#token"))
	if got := evaluate[string](b, `location.protocol`); got != "https:" {
		t.Fatalf("the page asks for the token over %s", got)
	}
	b.do(chromedp.SendKeys("#token", "correct horse"+kb.Enter))
	b.wait(`document.querySelector('#link').innerText === 'Live'`)
	b.expectNoErrors("401", "Cross-Origin-Opener-Policy") // browsers ignore that header on the page before the switch
}

func testAPhoneNeedsNoSidewaysScrolling(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, func(st *api.Status) {
		st.Members[1].Name = strings.Repeat("very-long-name", 12)
		st.Budgets[0].Cells[1].Node = st.Members[1].Name
		st.SetReadiness(fault.Fault{What: strings.Repeat("because", 30)})
	})
	b.size(360, 740, true)
	b.open()
	b.wait(`document.querySelector('#flow svg') && document.querySelector('.line-offered').getAttribute('d').length > 100`)
	b.expectNoOverflow()
	b.expectNoErrors()
}

// expectNoOverflow fails the test if any element extends horizontally beyond the viewport, except
// inside a scrollable box.
func (b *browser) expectNoOverflow() {
	b.t.Helper()
	wide := evaluate[string](b, `(() => {
		const limit = document.documentElement.clientWidth;
		const scrolls = (e) => e.closest('.scroll, .tip, svg, .skip');
		return [...document.querySelectorAll('body *')].filter((e) => e.getBoundingClientRect().right > limit + 0.5 && !scrolls(e))
			.map((e) => e.tagName + '#' + e.id + '.' + e.className).join(' ');
	})()`)
	if wide != "" {
		b.t.Errorf("wider than the viewport: %s", wide)
	}
	if over := evaluate[int](b, `document.documentElement.scrollWidth - document.documentElement.clientWidth`); over != 0 {
		b.t.Errorf("the page is %d px wider than the viewport", over)
	}
}
