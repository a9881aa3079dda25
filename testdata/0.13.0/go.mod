// This file keeps the baselines out of the module that users download.
module github.com/kith-go/kith/testdata/0.13.0
