package frontends

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// http2Refusals measures the CPU time of one refusal over HTTP/2 and TLS, at a node that does not
// pause. h2load sends the load. It only distinguishes classes of statuses, but the warm-up by
// package drive accepts no other refusal than 429.
func (b *Bench) http2Refusals(streams int, goal float64) measure.Case {
	const nginxSide, haproxySide, bareSide = 1, 2, 3
	id := fmt.Sprintf("http2/refused-%d", streams)
	t := &traffic{target: drive.Target{Kind: drive.HTTP2, Streams: streams, Method: proxyPath, Refusals: true}}
	t.useTLS()
	contenders := []contender{{"subak run", t.startNode}, t.other(nginx, t.nginxSite), t.other(haproxy, t.haproxySite), {"net/http, 429", t.startBare}}
	reported := func(suffix, what string, side, other int) measure.Expectation {
		return measure.Expectation{ID: id + suffix, What: what, Metric: measure.CPU, Side: side, Other: other, Sense: measure.NoBound}
	}
	r := &harness{bench: b}
	c := measure.Case{
		ID: id, What: fmt.Sprintf("reverse proxy: a refused GET over HTTP/2 and TLS, by h2load, %d connections with %d in flight on each", httpConns, streams),
		Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy}, Batches: min(2, b.Scale.Batches/2), RoundsDivisor: 2,
		Open: r.opener(t.target, contenders...),
		Expectations: []measure.Expectation{
			atMost(id, fmt.Sprintf("a refusal over HTTP/2, %d in flight on a connection: CPU beside nginx with limit_req", streams), measure.CPU, goal),
			reported("-haproxy", "beside HAProxy with a stick table", 0, haproxySide),
			reported("-bare", "beside a bare net/http handler", 0, bareSide),
			reported("-bare-nginx", "that handler beside nginx", bareSide, nginxSide),
		},
	}
	for i, v := range contenders {
		// A batch is a number of requests, because h2load abandons those in flight at the end of a
		// duration, and their CPU time would count. The previous batch gives the rate.
		var previous measure.Reading
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: requireRefusals(func(ctx context.Context) (_ measure.Reading, err error) {
			least, span := httpConns*max(streams, 16), b.Scale.Batch*time.Duration(b.Scale.Batches/2)
			if previous.Ops == 0 {
				if previous, err = b.h2load(ctx, r.servers[i], streams, 4*least); err != nil {
					return previous, err
				}
			}
			previous, err = b.h2load(ctx, r.servers[i], streams, max(least, int(measure.Rate.Of(previous)*span.Seconds())))
			return previous, err
		})})
	}
	return c
}

func (t *traffic) startBare(ctx context.Context, r *harness) (server, error) {
	pemFile, err := t.prepare(ctx, r)
	if err != nil {
		return server{}, err
	}
	return r.baseline(ctx, "refuse", nodeGCFlag, pemFile)
}

// h2load sends a number of requests. The reading's Value is the number of refusals.
func (b *Bench) h2load(ctx context.Context, s server, streams, requests int) (measure.Reading, error) {
	program, err := exec.LookPath("h2load")
	if err != nil {
		return measure.Reading{}, errors.New("h2load is not installed; run make setup")
	}
	argv := b.Place.Command(b.Self, b.Place.Rest, program, "-c", strconv.Itoa(httpConns), "-m", strconv.Itoa(streams), "-n", strconv.Itoa(requests),
		"--connection-inactivity-timeout=1m", "--groups=X25519", "--tls13-ciphers="+drive.CipherSuite, "https://"+s.addr+proxyPath)
	return s.withCPU(func() (measure.Reading, error) {
		out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		if err != nil {
			return measure.Reading{}, fmt.Errorf("h2load: %w\n%s", err, out)
		}
		return parseH2load(string(out), requests)
	})
}

// parseH2load checks that all requests were served or refused, over HTTP/2 with the common cipher
// suite.
func parseH2load(out string, requests int) (measure.Reading, error) {
	m := regexp.MustCompile(`(?s)finished in ([0-9.]+[mu]?s),.*status codes: (\d+) 2xx, \d+ 3xx, (\d+) 4xx`).FindStringSubmatch(out)
	if m == nil || !strings.Contains(out, "Application protocol: h2\n") || !strings.Contains(out, "Cipher: "+drive.CipherSuite) {
		return measure.Reading{}, fmt.Errorf("h2load reports no responses over HTTP/2 with %s: %q", drive.CipherSuite, out)
	}
	took, err1 := time.ParseDuration(m[1])
	served, err2 := strconv.Atoi(m[2])
	refused, err3 := strconv.Atoi(m[3])
	if served+refused != requests {
		return measure.Reading{}, fmt.Errorf("h2load: %d of %d requests were served or refused: %q", served+refused, requests, out)
	}
	return measure.Reading{Ops: int64(requests), Elapsed: took, Value: float64(refused)}, errors.Join(err1, err2, err3)
}
