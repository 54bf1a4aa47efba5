//go:build sdks

package sdks

import (
	"strings"
)

// survive makes calls that need no stored object, while the second deployment is in a bad mode.
// Each must return its whole text.
func (m *team) survive(api completionAPI, bad mode) {
	m.t.Helper()
	m.mock.setModes(m.t, healthy, bad)
	before := m.mock.seen().faults
	for i := 0; i < 12 || m.mock.seen().faults == before; i++ {
		if i == 200 {
			m.t.Fatal("no call has met the fault")
		}
		body := api.body(user(m.prompt(2000)))
		call := api.alternate(i, body)
		if bad == overloaded {
			call = api.stream(body)
		}
		if r := m.try(call); at[string](r.Value, api.text) != strings.Repeat(word, allowedOutput/2) {
			m.t.Fatalf("call %d, %s: %.300s", i+1, call.Method, encode(r))
		}
	}
}

// awaitAlarm waits until some node, or none, has an alarm that names the second deployment.
func (m *team) awaitAlarm(want bool) {
	m.t.Helper()
	m.eventually(func() (bool, string) {
		alarms := ""
		for node := range m.admins {
			alarms += encode(m.query(node, "/v1/status")["alarms"])
		}
		return strings.Contains(alarms, loopback.FindString(m.mock.deployments[1].url)) == want, "the alarms are " + alarms
	})
}

// replaceProviderKey also resets what the nodes know about the second deployment's health.
func (c *cluster) replaceProviderKey() {
	c.issueProviderKey()
	c.reload()
}

func loseProviderKey(bad mode) func(*team) {
	return func(m *team) {
		m = m.teamAt(m.t, 1)
		api := m.apis[0]
		ask := func(i int) { m.must(api.alternate(i, m.question(m.stateless))) }
		m.onBothDeployments(ask)
		m.awaitAlarm(false)
		m.survive(api, bad)
		m.awaitAlarm(true)
		m.replaceProviderKey()
		m.onBothDeployments(ask)
		m.awaitAlarm(false)
		m.paysTheInvoice()
	}
}

func overload(m *team) {
	m = m.teamAt(m.t, 1)
	for _, api := range m.apis {
		m.survive(api, overloaded)
		m.replaceProviderKey()
	}
	m.paysTheInvoice()
}
