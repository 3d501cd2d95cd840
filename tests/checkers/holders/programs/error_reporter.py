"""Stands for a package that is imported before keystead, and takes its time at exit."""

import atexit
import time

atexit.register(time.sleep, 0.5)
