package keycheck_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// pay makes one attempt for a request with the key k.
func pay(ctx context.Context, checker *keycheck.Checker, attempt keycheck.Attempt) (*keycheck.Check, bool) {
	check := checker.Open()
	check.HoldFor = keycheck.RenewedTTL
	check.AddRequest(requestOf("/|X-Api-Key: k"), keycheck.Tenant{})
	return check, check.Pay(ctx, attempt)
}

func TestARequestIsAMatchInItsFirstAttemptAndARefusalInItsLast(t *testing.T) {
	for attempt, want := range map[keycheck.Attempt][2]int64{
		{}:                                  {1, 1},
		{ForStatus: true, ForClass: true}:   {1, 1}, // neither is the cause
		{Kind: keycheck.First}:              {1, 0},
		{Kind: keycheck.Probe}:              {1, 0},
		{Kind: keycheck.Queued}:             {0, 0},
		{Kind: keycheck.Final}:              {0, 1},
		{Kind: keycheck.Final, Alone: true}: {1, 1},
	} {
		checker, n := checkerOf(t, func(l *policy.Limit) { l.Default = keylimittest.PerMinute(1) })
		pay(t.Context(), checker, keycheck.Attempt{})
		check, ok := pay(t.Context(), checker, attempt)
		got := [2]int64{n.Limits().Entries[0].Recent.All.Recent(1) - 1, n.Count(keylimit.Refused)}
		if ok || got != want || check.Waiter().WillWait() != (want[1] == 0) || check.Waiter().Probed() != (attempt.Kind == keycheck.Probe) {
			t.Errorf("%+v: got %t, and the matches and refusals %v, want %v", attempt, ok, got, want)
		}
	}
}

func TestAProbeChargesNothing(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) { l.Default = keylimittest.PerMinute(1) })
	for _, kind := range []keycheck.AttemptKind{keycheck.Probe, keycheck.Probe, keycheck.Only} {
		if _, ok := pay(t.Context(), checker, keycheck.Attempt{Kind: kind}); !ok {
			t.Errorf("kind %d is refused", kind)
		}
	}
}

func TestARefusalForAMissingStatusIsProvisionalOnlyIfTheFrontendWaitsForThat(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) { l.Default, l.CountStatus = keylimittest.PerMinute(1), []int{401} })
	pay(t.Context(), checker, keycheck.Attempt{})
	for _, waits := range []bool{false, true} {
		if check, ok := pay(t.Context(), checker, keycheck.Attempt{ForStatus: waits}); ok || check.Waiter().WillWait() != waits {
			t.Errorf("waits %t: got %t", waits, ok)
		}
	}
}

// An operator is alerted if owners do not respond, which a caller that hangs up must not cause.
func TestARefusalIsBlamedOnTheClusterOnlyIfTheCallerHasWaitedForIt(t *testing.T) {
	for hangsUp, want := range map[bool]keylimit.Result{false: keylimit.NoMajority, true: keylimit.Refused} {
		synctest.Test(t, func(t *testing.T) {
			l, members := keylimittest.Limit(5), keylimittest.Three(t, time.Millisecond)
			l.Strict = true
			members[0].Set(keylimit.NewLimits([]policy.Limit{l}, keylimit.Environment{Counter: members[0].Counter, Wall: time.Now}))
			members[0].Kill()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if hangsUp {
				time.AfterFunc(time.Millisecond, cancel)
			}
			check := keycheck.New(&members[0].Service, answer.Plain).Open()
			check.AddRequest(requestOf("/|X-Api-Key: k"), keycheck.Tenant{})
			if check.Pay(ctx, keycheck.Attempt{}) || members[0].Limits().Entries[0].Counts[want].Load() != 1 {
				t.Errorf("hangs up %t: got %+v", hangsUp, check.Outcome().Result())
			}
		})
	}
}

// descriptorsOf takes descriptors separated by "|", each with entries such as path=/a separated by blanks.
func descriptorsOf(text string) (all []keycheck.Descriptor) {
	for i, entries := range strings.Split(text, "|") {
		d := keycheck.Descriptor{Number: i, Hits: 1}
		for entry := range strings.FieldsSeq(entries) {
			key, value, _ := strings.Cut(entry, "=")
			d.Entries = append(d.Entries, keycheck.Entry{Key: key, Value: value})
		}
		all = append(all, d)
	}
	return all
}

func TestADescriptorIsExceptedOnlyIfItCertainlyMeetsAnException(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) {
		l.Match = policy.Match{Path: "/a*", WithoutHeaders: []string{"X-Staff"}, Headers: map[string]string{"X-Api-Key": "k*"}, Except: []policy.Match{
			{Path: "/ab"}, {Descriptor: map[string]string{"job": "backup"}},
		}}
	})
	for text, want := range map[string]bool{
		"x-api-key=k path=/a":                      true,
		"x-api-key=k path=/b":                      false,
		"x-api-key=other path=/a":                  false,
		"x-api-key=k path=/a|x-staff=1":            false,
		"x-api-key=k path=/ab":                     false,
		"x-api-key=k path=/a job=backup":           false,
		"x-api-key=k path=/a job=crawl":            true,
		"x-api-key=k path=/a job=crawl job=backup": true,
		"x-api-key=k path=/../b job=backup":        true, // so that the limit refuses the malformed path
	} {
		check := checker.Open()
		check.AddDescriptors(descriptorsOf(text))
		if check.Empty() == want {
			t.Errorf("%s: the limit applies: %t", text, !want)
		}
	}
	check := checker.Open()
	check.AddRequest(requestOf("/a|X-Api-Key: k"), keycheck.Tenant{})
	if check.Empty() {
		t.Error("an exception for descriptors applies to an HTTP request")
	}
}

func TestAMatchIsARequestOrACallButNoReportOfACost(t *testing.T) {
	for name, c := range map[string]struct {
		add  func(*keycheck.Check)
		want int64
	}{
		"two descriptors": {func(c *keycheck.Check) { c.AddDescriptors(descriptorsOf("x-api-key=a|x-api-key=b")) }, 1},
		"only a check":    {func(c *keycheck.Check) { c.AddDescriptors([]keycheck.Descriptor{{}}) }, 1},
		"only a cost":     {func(c *keycheck.Check) { c.AddDescriptors([]keycheck.Descriptor{{Done: 5}}) }, 0},
		"both":            {func(c *keycheck.Check) { c.AddDescriptors([]keycheck.Descriptor{{Hits: 1, Done: 5}}) }, 1},
		"two calls": {func(c *keycheck.Check) {
			c.AddCall(keycheck.Call{Limit: "per-key", Cost: 1}, []string{"a"})
			c.AddCall(keycheck.Call{Limit: "per-key", Cost: 1}, []string{"b"})
		}, 2},
	} {
		checker, n := checkerOf(t, unchanged)
		check := checker.Open()
		c.add(check)
		check.Pay(t.Context(), keycheck.Attempt{Kind: keycheck.First})
		check.Pay(t.Context(), keycheck.Attempt{Kind: keycheck.First})
		if got := n.Limits().Entries[0].Recent.All.Recent(1); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestAnIgnoredProxyIsNoticedOnlyIfALimitCountsItsAddress(t *testing.T) {
	for frontend, send := range map[string]func(c *keycheck.Check, client string){
		"Envoy": func(c *keycheck.Check, client string) {
			c.AddDescriptors(descriptorsOf("job=a|remote_address=10.0.0.1 x-forwarded-for=" + client + ",10.0.0.1"))
		},
		"middleware": func(c *keycheck.Check, client string) {
			r := httptest.NewRequest("GET", "/", nil)
			r.RemoteAddr, r.Header["X-Forwarded-For"] = "10.0.0.1:1", []string{client}
			c.PayFor(t.Context(), keyapi.Request{HTTP: r}, keycheck.Attempt{})
		},
	} {
		for _, per := range []policy.Source{{From: policy.Client}, {From: policy.Path}} {
			checker, n := checkerOf(t, func(l *policy.Limit) { l.Per[0] = per })
			for _, client := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"} {
				send(checker.Open(), client)
			}
			got, found := n.Forwarding.Find(n.Limits().Now())
			if found != (per.From == policy.Client) || found && (got.Limit != "per-key" || !strings.Contains(got.Fix, frontend)) {
				t.Errorf("%s, per %v: got %+v", frontend, per, got)
			}
		}
	}
}

func TestOnlyARefusalOfTheEmptyKeyIsCountedAsSuch(t *testing.T) {
	checker, n := checkerOf(t, func(l *policy.Limit) { l.Default = keylimittest.PerMinute(2) })
	for _, request := range []string{"/", "/", "/", "/|X-Api-Key: k", "/|X-Api-Key: k", "/|X-Api-Key: k", "/|X-Api-Key: k", "/|X-Api-Key: k"} {
		check := checker.Open()
		check.AddRequest(requestOf(request), keycheck.Tenant{})
		if check.Pay(t.Context(), keycheck.Attempt{}) {
			check.Finish(true)
		}
	}
	if got := n.Limits().Entries[0].Recent.EmptyRefused.Recent(1); got != 1 {
		t.Errorf("got %d", got)
	}
}

func TestALimitOfAnotherProgramAppliesOnlyToCallsThatNameIt(t *testing.T) {
	checker, n := checkerOf(t, unchanged)
	n.Set(keylimit.NewLimits([]policy.Limit{keylimittest.Limit(5)}, keylimit.Environment{Counter: n.Limits().Counter, Foreign: []string{"per-key"}}))
	check, _ := pay(t.Context(), checker, keycheck.Attempt{})
	if !check.Empty() || check.AddCall(keycheck.Call{Limit: "per-key"}, []string{"k"}) != nil {
		t.Errorf("got %+v", check.Outcome().Result())
	}
}

func TestARequestIsOneMatchWhileTwoVersionsOfItsLimitAreEnforced(t *testing.T) {
	checker, n := checkerOf(t, unchanged)
	adopted := keylimittest.Limit(5)
	adopted.Default.Amounts[0].Period = time.Hour
	adopted.Match.Path = "/*"
	limits, outgoing := policy.WhilePending([]policy.Limit{keylimittest.Limit(5)}, []policy.Limit{adopted})
	n.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: n.Limits().Counter, Registry: new(keylimit.Registry)}).AddOutgoing(outgoing))
	pay(t.Context(), checker, keycheck.Attempt{})
	if e := n.Limits().Entries[0]; e.Outgoing == nil || e.Recent.All.Recent(1) != 1 {
		t.Errorf("got %d matches, with the old version %v", e.Recent.All.Recent(1), e.Outgoing)
	}
}

// An owner's response can refuse many requests before the first of them has entered the queue.
func TestPagesThatAllFoundAPlaceInTheShortQueueFloodNoClass(t *testing.T) {
	checker, _ := checkerOf(t, func(l *policy.Limit) {
		l.Default = keylimittest.PerMinute(2)
		l.Classes = []policy.Class{{Name: "cleared", Reserve: policy.Whole / 2, Matches: []policy.Match{{Cleared: new(true)}}}, {Name: "other", Reserve: policy.Whole / 2}}
	})
	var pages []*keycheck.Check
	for range 200 {
		page := checker.Open()
		page.MayChallenge = true
		page.AddRequest(requestOf("/|X-Api-Key: k"), keycheck.Tenant{})
		if !page.Pay(t.Context(), keycheck.Attempt{ForClass: true}) {
			pages = append(pages, page)
		}
	}
	places := 0
	for _, page := range pages {
		if _, _, mayWait := page.Waiter().JoinClassQueues(); mayWait {
			places++
		}
	}
	if picture, _ := pay(t.Context(), checker, keycheck.Attempt{ForClass: true}); places != 16 || picture.Waiter().ClassWait() == 0 {
		t.Errorf("%d pages took a place, and a picture may wait for %v", places, picture.Waiter().ClassWait())
	}
}

func TestADescriptorsPathMatchesInEverySpelling(t *testing.T) {
	for path, want := range map[string]bool{"/login": true, "/login?x": true, "/LOGIN/": true, "/a/..;/login": true, "/logins": false, "login": false} {
		checker, _ := checkerOf(t, func(l *policy.Limit) { l.Match.Descriptor = map[string]string{"path": "/login"} })
		check := checker.Open()
		check.AddDescriptors(descriptorsOf("x-api-key=a path=" + path))
		if check.Empty() == want {
			t.Errorf("%s: want the limit to apply: %t", path, want)
		}
	}
}

func TestAnExceptionForADescriptorsPathIgnoresTheQuery(t *testing.T) {
	for path, want := range map[string]bool{"/a.css": false, "/a.css?v": false, "/login?.css": true} {
		checker, _ := checkerOf(t, func(l *policy.Limit) {
			l.Match.Except = []policy.Match{{Descriptor: map[string]string{"path": "*.css"}}}
		})
		check := checker.Open()
		check.AddDescriptors(descriptorsOf("x-api-key=a path=" + path))
		if check.Empty() == want {
			t.Errorf("%s: want the limit to apply: %t", path, want)
		}
	}
}
