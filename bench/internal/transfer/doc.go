// Package transfer benchmarks the operations that copy a data set (full and partial syncs, slot
// migration, imports, backups and restores) and their effect on client latency.
package transfer
