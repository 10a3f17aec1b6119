// Package liteexpiry has the format of the records with which lite topics expire. A storage writes them, and each
// storage and config sync node obeys them. services/storage/internal/derived/queue/lite/FORMAT.md describes them.
package liteexpiry
