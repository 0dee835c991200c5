apiVersion: v2
name: belay-image
description: A template that keeps the image which an operator has put in place, for those who cannot run a post-renderer
type: library
version: 0.1.0
