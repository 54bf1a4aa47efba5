// Package sdks tests three real nodes with the official Node.js SDKs of OpenAI and Anthropic, which
// use their default retries. The nodes run the configuration that subak init writes, in front of a
// simulated provider account that enforces its limits.
//
// The tests need the build tag sdks. make sdk-test installs the SDKs and runs the tests; make
// sdk-figures also checks the timing figures, which need an idle machine.
package sdks
