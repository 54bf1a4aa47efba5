// Package sdks tests three real nodes with the official Node.js SDKs of OpenAI and Anthropic, which
// use their default retries. The nodes run the configuration that subak init writes, in front of a
// simulated provider account that enforces its limits.
//
// Its API may change at any time.
//
// coding_test.go simulates the long, cached sessions of coding agents (session_test.go) at that account.
//
// The scenarios of scenario_test.go turn retries off. They use stored objects, batches and paid
// options at a mock provider (mock_test.go), and compare the bill with that provider's invoice.
// Google's SDK (gemini_test.go) and four real coding agents (agents_test.go, programs_test.go) use the same mock.
//
// The tests run in a network namespace that has only loopback. They need the build tag sdks.
// make suite NAME=sdks installs the SDKs and runs the tests. It needs an idle machine, because an SDK stops retrying
// after about two seconds.
package sdks
