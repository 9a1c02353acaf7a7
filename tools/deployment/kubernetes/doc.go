// Package kubernetes tests the Helm chart on a real control plane. The tests need the build tag
// "deployment"; see docs/internals/deployment-tests.md.
package kubernetes
