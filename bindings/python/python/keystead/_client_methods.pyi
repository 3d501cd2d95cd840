# bindings/generate writes this file from the annotations in _client_methods.py.

