#!/usr/bin/env python3
__import__("a_driver")
