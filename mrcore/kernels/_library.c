/* The module mrcore.kernels._library, which gives its name to the shared object that contains all kernels.
 *
 * It lists the kernels for the import finder in mrcore/base/importing.py. The build defines MR_KERNELS as their full
 * module names, separated by spaces. It is written in C because every Cython module imports one of the kernels during
 * its initialization.
 */
#include <Python.h>

static int add_names(PyObject *module)
{
    return PyModule_AddStringConstant(module, "KERNELS", MR_KERNELS);
}

static PyModuleDef_Slot slots[] = {{Py_mod_exec, add_names}, {0, NULL}};

static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "mrcore.kernels._library", .m_slots = slots};

PyMODINIT_FUNC PyInit__library(void)
{
    return PyModuleDef_Init(&definition);
}
