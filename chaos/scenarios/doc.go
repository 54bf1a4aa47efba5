// Package scenarios tests complete simulated clusters on package engine. Each test is one scripted
// scenario, such as a restart during a configuration change, and checks the rates that the nodes
// serve along the way. world_test.go has the shared harness. Package timed covers the same faults
// with random schedules.
//
// Its API may change at any time.
package scenarios
