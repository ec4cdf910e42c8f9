cpdef group_of(object key, Py_ssize_t fields)
