// Package transfer benchmarks the operations that copy a data set (full and partial syncs, slot
// migration, imports, backups and restores), their effect on client latency, and failover.
package transfer
