package gate_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

// oneDollarChat has an estimate of just over $1, so nine fit in a team's limit.
const oneDollarChat = `{"model":"lark","max_tokens":100000,"messages":[]}`

func TestPaidWorkCannotUseTheMoneyThatCallsHold(t *testing.T) {
	for _, work := range []jobCall{
		{route: "POST /v1/responses", body: `{"model":"lark","background":true,"max_output_tokens":100000}`, response: `{"id":"resp_1","status":"queued"}`},
		{route: "POST /v1/batches", body: `{"input_file_id":"file-1"}`, response: `{"id":"batch_1","status":"validating"}`},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newJobCluster(t, jobOptions{})
			c.send(0, uploadBatch("lark", 20, 10_000), 200)
			for i := range 9 {
				go c.send(i%3, jobCall{route: "POST " + chatPath, body: oneDollarChat, response: chatUsage, takes: 2 * time.Second}, 200)
			}
			time.Sleep(time.Second)
			for node := range c.gates {
				c.send(node, work, 429)
			}
			time.Sleep(2 * time.Second)
			c.send(0, work, 200)
		})
	}
}

func TestACallToAnUnmeasuredBackendPaysItsEstimateEvenIfAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newJobCluster(t, jobOptions{configure: func(cfg *gate.Config) {
			measured := gate.Backend{URL: mustURL("http://127.0.0.1:2"), Budgets: &gate.BackendBudgets{Charges: cfg.Charges}}
			cfg.Backends[0].Weight, cfg.Backends[0].Budgets = 100, &gate.BackendBudgets{Target: cfg.Default}
			cfg.Backends, cfg.Charges = append(cfg.Backends, measured), nil
		}})
		call := jobCall{route: "POST " + chatPath, body: oneDollarChat, response: "{", cut: true}
		for range 9 {
			c.send(0, call, 200)
		}
		time.Sleep(15 * time.Second) // any hold has expired
		call.cut = false
		c.send(0, call, 429)
	})
}
