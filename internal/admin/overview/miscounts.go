package overview

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// EmptyKey says that a node has recently refused the empty key of a limit, which has no amount of its own for it.
type EmptyKey struct {
	Limit       string `json:"limit"`
	Fingerprint string `json:"fingerprint"`
	// Key describes what the requests lack, such as "header X-Api-Key".
	Key     string `json:"key"`
	Refused int64  `json:"refused"`
	// MaybePreflights is set if CORS preflights lack the key, and may be among those requests.
	MaybePreflights bool `json:"maybe_preflights,omitempty"`
}

// Proxy is a suspected load balancer or CDN, whose clients all share one count.
type Proxy struct {
	Address netip.Addr `json:"address"`
	// Private is set if no client on the internet can have the address.
	Private bool `json:"private,omitempty"`
	// Limit is the key limit that counts the address, or "" for the tenants of a listener.
	Limit string      `json:"limit,omitempty"`
	Fault fault.Fault `json:"fault"`
}

const (
	preflightAdvice = "If browsers call from other sites, their CORS preflights never have the key: " +
		"add match: {except: {method: [OPTIONS]}} to this limit, and give OPTIONS a limit for each address."
	keylessAdvice = "let this limit match only requests that have the key, and give the others a limit for each address. " +
		"If they should share one count, give it an amount of its own:"
)

func (k *EmptyKey) remedy() api.Remedy {
	r := api.Remedy{Advice: "Make the clients send the key. If some need none, " + keylessAdvice, Command: setCommand(k.Limit, k.Fingerprint)}
	if k.MaybePreflights {
		r.Advice = preflightAdvice + " Otherwise " + keylessAdvice
	}
	return r
}

// emptyKeysOf adds up the nodes' figures for each limit.
func emptyKeysOf(in Input) (sums []EmptyKey) {
	for i := range in.Reports {
		for _, k := range in.Reports[i].EmptyKeys {
			at := slices.IndexFunc(sums, func(sum EmptyKey) bool { return sum.Limit == k.Limit })
			if at < 0 {
				sums = append(sums, k)
				continue
			}
			sums[at].Refused += k.Refused
			sums[at].MaybePreflights = sums[at].MaybePreflights || k.MaybePreflights
		}
	}
	return sums
}

func emptyKeyProblems(in Input) (list []problem) {
	for _, k := range emptyKeysOf(in) {
		subject := "The empty key of key limit " + printable(k.Limit)
		words := fmt.Sprintf("%s is being refused: all requests without the %s share one count, and %s of them %s refused in the last %.0f minutes",
			subject, k.Key, api.NumberWords(float64(k.Refused)), byCount(int(k.Refused), "was", "were"), observe.Span.Minutes())
		p := newProblem(api.ProblemEmptyKey, api.LevelWarn, subject+" was recently refused", words, k.remedy())
		p.Limit = k.Limit
		list = append(list, p)
	}
	return list
}

// proxyProblems omits the private addresses, which have an alarm.
func proxyProblems(in Input) (list []problem) {
	type cause struct{ limit, fault string }
	var all groups[cause]
	for i := range in.Reports {
		for _, p := range in.Reports[i].Proxies {
			if !p.Private {
				all.add(cause{p.Limit, identityOf(p.Fault)}, in.Reports[i].Node, p.Fault)
			}
		}
	}
	for _, g := range all {
		p := newProblem(api.ProblemSharedAddress, api.LevelWarn, "Many clients may share one address at "+g.names(), g.located(in, g.fault.What), api.Remedy{Advice: capitalized(g.fault.Fix)})
		p.Limit = g.id.limit
		list = append(list, p)
	}
	return list
}

// balancerQuestion and balancerAdvice go with every refused address. A node cannot tell the operator's own proxy from
// a client that poses as one, so they have no setting that is ready to paste.
const (
	balancerQuestion = "your own load balancer or CDN? Then all clients behind it share one limit."
	balancerAdvice   = "If so, follow " + forwarding.Guide + ". Listing any other address there lets it escape the limit. "
)

// refusesAddresses reports whether the keys that a limit refuses have client addresses.
func refusesAddresses(in Input, limit Subject) (found bool) {
	eachCell(in.Reports, func(_ string, c Cell) {
		found = found || c.Subject == limit && hasAddress(c.Key.Text)
	})
	return found
}

// hasAddress reports whether a part of a key is an address or a network.
func hasAddress(key string) bool {
	return slices.ContainsFunc(strings.Split(key, policy.Separator), func(part string) bool {
		address, _, _ := strings.Cut(part, "/")
		_, err := netip.ParseAddr(address)
		return err == nil
	})
}
