package frontends

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// growthMax is how many MB a node's memory may grow, however many distinct tenant names it
// receives. The tables for a class's default maximum of 100,000 tenants take about 6 MB. The
// remainder is headroom for the garbage collector under load.
const growthMax = 32

// keys measures how a node's memory and metric series grow when a frontend receives many distinct
// tenant names.
func (b *Bench) keys(id, what string, t drive.Target, v contender) measure.Case {
	r := &harness{bench: b}
	c := measure.Experiment(id, fmt.Sprintf("%d distinct %s", b.Scale.Keys, what), func(context.Context) ([]float64, error) {
		s := r.servers[0]
		before, seriesBefore, err1 := s.size()
		batch, err2 := r.gen.Drive(drive.Order{Index: s.target, Count: b.Scale.Keys})
		after, seriesAfter, err3 := s.size()
		return []float64{float64(after-before) / 1e6, float64(seriesAfter - seriesBefore), float64(batch.Ops)}, cmp.Or(err1, err2, err3, r.checkTenantsDistinguished(t, s))
	}, []string{"memory grew by", "metric series grew by", "keys that were sent"},
		measure.Expectation{ID: id + "-memory", What: "resident memory that a node gains by them", Goal: growthMax, Unit: "MB"},
		measure.Expectation{ID: id + "-series", What: "metric series that it gains by them", Goal: 0, Unit: "series"},
		measure.Expectation{ID: id + "-sent", What: "keys that were sent, all admitted", Sense: measure.NoBound, Unit: "keys"})
	c.Open = r.opener(t, v)
	return c
}

// checkTenantsDistinguished checks that the node limits tenants separately: a frequent key must be
// refused.
func (r *harness) checkTenantsDistinguished(t drive.Target, s server) error {
	t.Addr, t.Keys = s.addr, 1
	i, err := r.gen.Dial(t)
	if err != nil {
		return err
	}
	if _, err := r.gen.Drive(drive.Order{Index: i, Count: 1000}); err == nil {
		return errors.New("one key passed 1000 times at a rate of one a second: no tenants are told apart")
	}
	return nil
}

// size returns a node's resident memory in bytes, and its number of metric series.
func (s server) size() (memory int64, series int, err error) {
	for line := range strings.Lines(string(s.node.Metrics())) {
		if !strings.HasPrefix(line, "#") {
			series++
		}
	}
	if series == 0 {
		return 0, 0, errors.New("the node shows no metrics")
	}
	u, err := s.process.Usage()
	return u.RSS, series, err
}

// keyTenants limits each tenant to 1/s, so a key's first request passes and a frequent key is
// refused.
const keyTenants = "{each: 1/s per node}"

const tenantListener = checkListener + "    trusted_peers: [127.0.0.0/8]\n    tenant: {header: X-Api-Key}\n"

func (b *Bench) keyCases() []measure.Case {
	t := checkTarget()
	t.Request = request("/v1/check", append(checkFields(), "X-Api-Key: "+placeholder)...)
	t.Vary = bytes.Index(t.Request, []byte(placeholder))
	return []measure.Case{
		b.keys("keys/check", "API keys at the forward-auth listener", t, ofNode(keyTenants, tenantListener)),
		b.keys("keys/fair", "API keys in a fair class", t, ofNode("{fair: true, each: 1/s per node}", tenantListener)),
		b.keys("keys/rls", "descriptor values at the RLS frontend", rpcTarget(0), ofNode(keyTenants, rpcFrontend("api_key"))),
	}
}
