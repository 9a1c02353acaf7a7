// Package smoke tests the cairn program from end to end without other programs or client libraries,
// so that "make test" can include it. Package e2e has the thorough tests.
package smoke
