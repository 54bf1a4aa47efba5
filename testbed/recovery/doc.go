// Package recovery tests, on real processes, that crashes, restarts and lost disks lose no data,
// and that service resumes afterwards. It contains only tests; run them with make suite NAME=recovery.
//
// Its API may change at any time.
package recovery
