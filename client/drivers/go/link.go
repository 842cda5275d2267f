package domicile

// The source links an installed libdomicile. `make driver-go` bundles the library instead, and replaces this file.

// #cgo pkg-config: domicile
import "C"
