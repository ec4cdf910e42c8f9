/* The module mrcore.kernels._library, after which the shared object with all kernels is named.
 *
 * It lists the kernels for the finder of mrcore/base/importing.py. The build defines MR_KERNELS as their full module
 * names, separated by spaces. Cython cannot write this module, because its modules import one of the kernels as they
 * start.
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
