// Package loss enforces the rule of all tools: a command that succeeds has produced a complete and
// correct result, unless the user has accepted a named loss.
//
// Code that finds that its result would be incomplete or wrong calls [Policy.Check] before it
// changes anything, and stops if that returns an error. It prints no warning of its own.
package loss

import (
	"fmt"
	"sync"
)

// Option is a command-line option that accepts a kind of loss.
type Option string

// The options that accept a loss.
const (
	// AllowInexact accepts a result whose parts are not from the same instant.
	AllowInexact Option = "--allow-inexact"
	// AllowSingleCopy accepts a period in which a shard has only one copy.
	AllowSingleCopy Option = "--allow-single-copy"
	// Force accepts a change to a cluster that a safety check has rejected.
	Force Option = "--force"
	// NoSnapshot accepts keys that were read at different times.
	NoSnapshot Option = "--no-snapshot"
	// NoVerify accepts a result that could not be checked.
	NoVerify Option = "--no-verify"
	// Partial accepts a result that lacks some keys, records or values.
	Partial Option = "--partial"
	// Replace accepts that existing data is overwritten.
	Replace Option = "--replace"
	// Rollbacks accepts the deletion of rollback files, which may hold the only copy of a write.
	Rollbacks Option = "--rollbacks"
)

// Error is a loss that the user has not accepted.
type Error struct {
	// Cause says what would be lost, and why.
	Cause string
	// Option accepts the loss.
	Option Option
}

func (e *Error) Error() string { return fmt.Sprintf("%s; pass %s to accept this", e.Cause, e.Option) }

// maxReports bounds the output and the memory of a command whose input has a loss in every record.
const maxReports = 20

// Policy holds the losses that the user has accepted for one command. It is safe for concurrent
// use. A nil Policy accepts none.
type Policy struct {
	accepted map[Option]bool
	report   func(line string)

	mu       sync.Mutex
	reported map[string]bool
}

// NewPolicy returns a policy that accepts the options that are true in accepted, and passes a line
// about each accepted loss to report.
func NewPolicy(report func(line string), accepted map[Option]bool) *Policy {
	return &Policy{accepted: accepted, report: report, reported: map[string]bool{}}
}

// Accepts reports whether the user has passed the option.
func (p *Policy) Accepts(option Option) bool { return p != nil && p.accepted[option] }

// Check returns an [*Error] with the formatted cause, unless the user has passed the option. In
// that case it reports the cause once, and returns nil.
func (p *Policy) Check(option Option, format string, args ...any) error {
	cause := fmt.Sprintf(format, args...)
	if !p.Accepts(option) {
		return &Error{Cause: cause, Option: option}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reported[cause] || len(p.reported) > maxReports {
		return nil
	}
	p.reported[cause] = true
	if len(p.reported) > maxReports {
		cause = "further losses are not listed"
	}
	p.report(fmt.Sprintf("warning: %s (accepted with %s)", cause, option))
	return nil
}
