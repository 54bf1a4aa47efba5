//go:build linux && frontends

package frontends

import (
	"encoding/json"
	"net/http"
	"testing"
)

type limitCall struct {
	Budget string `json:"budget,omitempty"`
	Class  string `json:"class,omitempty"`
	Tenant string `json:"tenant,omitempty"`
	Name   string `json:"name,omitempty"`
	Key    string `json:"key,omitempty"`
}

// newLimitAPIClient returns a program that asks the limit API before each call to the origin.
func newLimitAPIClient(_ *testing.T, m *machine) sender {
	return func(r *request) int {
		var question any = limitCall{Budget: budgetName, Class: r.class, Tenant: r.tenant}
		if m.cluster.policy.each > 0 {
			question = []any{question, limitCall{Name: keyLimitName, Key: r.key}}
		}
		body, _ := json.Marshal(question) // cannot fail: it has only strings
		status, response := m.call(http.MethodPost, limitAPIAddress+"/v1/limit", http.Header{"Content-Type": {"application/json"}}, string(body))
		if status != http.StatusOK {
			return status
		}
		var decision struct{ Allowed bool }
		if err := json.Unmarshal([]byte(response), &decision); err != nil {
			return http.StatusBadGateway
		}
		if !decision.Allowed {
			return http.StatusTooManyRequests
		}
		return m.forward(r, originAddress)
	}
}
