package main

import (
	"time"

	kithscs "github.com/kith-go/kith/contrib/scs"
)

func init() { options = append(options, kithscs.TouchAfter(time.Minute)) }
