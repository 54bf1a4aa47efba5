// Package upstream measures how three real nodes treat an upstream service that has limits of its
// own. Its tests depend on timing, so they are run by hand:
//
// Its API may change at any time.
//
//   - make suite NAME=adapting (eight minutes): the adaptive limit follows origin servers that throttle, lose
//     workers, slow down, recover or send false rate limit headers.
//   - make suite NAME=joint (four minutes): with default settings, the nodes act as one token bucket toward
//     a language model provider.
package upstream
