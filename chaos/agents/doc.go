// Package agents tests the model gateway with the traffic of coding agents: long conversations that
// the provider has mostly cached, beside the calls of other teams.
//
// Its API may change at any time.
//
// Complete nodes run in virtual time, with the files of subak init, in front of the mock provider of
// package provider. The reference is the same callers at that provider directly. Where they overload
// it, the provider serves them from one fair queue.
//
//   - plan_test.go generates accounts and teams from a seed.
//   - callers_test.go has the teams' behaviour, sdk_test.go that of their SDKs, and body_test.go the requests.
//   - world_test.go runs a plan.
//   - scenarios_test.go, bill_test.go and training_test.go have named cases, and campaign_test.go judges generated ones.
package agents
