// Package sharedbucket measures whether three real nodes, with nothing tuned, act as one bucket at a
// language model's provider. It takes four minutes and depends on timing, so it is run by hand:
// make joint-test.
package sharedbucket
