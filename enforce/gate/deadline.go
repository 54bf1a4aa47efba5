package gate

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/httpserver"
)

// A proxy that gets no response to a check in time takes its node for dead. So the proxy states its
// timeout in the check's query, and all waits of the check end before it: those for the owners of keys,
// for the votes on strict keys, and for fetched tokens.

const (
	timeoutParameter = "timeout="
	// generatedTimeout is the timeout that subak snippet states.
	generatedTimeout = 1500 * time.Millisecond
	// responseTimeMax is the part of a long timeout that is left for the check and its response to
	// travel. A short timeout leaves a third.
	responseTimeMax = 200 * time.Millisecond

	// unstatedFetchWait is the default wait for fetched tokens if the timeout is unknown. The generated
	// files that state none give up after 300 ms, unless their user has raised that.
	unstatedFetchWait = 200 * time.Millisecond
	// slowCheck is the duration from which such a proxy may have given up.
	slowCheck = 250 * time.Millisecond
)

// checkDeadline is the time that a proxy allows for a check. It is zero for a proxied request.
type checkDeadline struct {
	began  time.Time
	until  time.Time // when all waits end; zero if each has only its own bound
	stated bool      // the proxy is known to wait beyond until
}

// deadlineOf returns the deadline of a check that has just arrived.
func deadlineOf(check *http.Request, from Origin) checkDeadline {
	d := checkDeadline{began: time.Now()}
	parameter, timeout := timeoutIn(check.URL.RawQuery)
	if timeout <= 0 {
		return d
	}
	// Caddy passes on the client's query if its file gives the check none, so a parameter that the client
	// has sent too proves nothing. It must not prolong the wait for tokens until the proxy gives up, nor
	// cut short the wait for a key's owner. But a client must not void a generated file's deadline by
	// repeating it either, so that one value still ends the waits.
	sentByClient := func(uri string) bool { return strings.Contains(uri, parameter) }
	d.stated = !slices.ContainsFunc(check.Header["X-Forwarded-Uri"], sentByClient)
	if d.stated || timeout == generatedTimeout {
		d.until = d.began.Add(timeout - min(timeout/3, responseTimeMax))
		if from == RemoteProxy {
			d.until = d.until.Add(-min(timeout/3, remoteTravel))
		}
	}
	return d
}

// timeoutIn returns a query's first timeout parameter as it is spelled, and its value, which is 0 if it
// is missing or invalid. It decodes no escapes, so that the spelling can be compared.
func timeoutIn(query string) (parameter string, timeout time.Duration) {
	for parameter := range strings.SplitSeq(query, "&") {
		if value, ok := strings.CutPrefix(parameter, timeoutParameter); ok {
			timeout, _ = time.ParseDuration(value)
			return parameter, timeout
		}
	}
	return "", 0
}

// fetchWait returns how long the check may now wait for fetched tokens. configured is the Wait of its
// rules, or 0.
func (d *checkDeadline) fetchWait(configured time.Duration) time.Duration {
	byDefault := unstatedFetchWait
	if d.stated {
		byDefault = enforce.FetchWaitMax
	}
	most := min(cmp.Or(configured, byDefault), enforce.FetchWaitMax)
	if d.until.IsZero() {
		return most
	}
	return min(most, time.Until(d.until))
}

// reportAbandoned reports a proxy that has given up on a check. Call it after the response is written.
// The check stays charged, because the proxy may have admitted the request.
//
// A check with a deadline is not reported. It was answered in time, so if the proxy has closed the
// connection, that is because its client has left.
func (g *Gate) reportAbandoned(w http.ResponseWriter, r *http.Request, c *call) {
	lacksDeadline := !c.deadline.began.IsZero() && c.deadline.until.IsZero()
	if !lacksDeadline || g.deps.Abandoned == nil || time.Since(c.deadline.began) < slowCheck {
		return
	}
	httpserver.Send(w)
	if httpserver.Undelivered(r.Context(), w) {
		g.deps.Abandoned()
	}
}
