// Package scenarios tests whole clusters on package engine. Each test is one story, such
// as a restart during a change, and says what the nodes must serve along the way.
// Package timed searches the same ground at random.
package scenarios
