// Package sharedbucket measures whether three real nodes with default settings act as one token
// bucket toward a language model provider. It takes four minutes and depends on timing, so it is
// run by hand: make joint-test.
package sharedbucket
